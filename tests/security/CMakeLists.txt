# The security model across all listeners of real brokers. tests/kafka/kafka_cluster.py reads the arguments.
foreach(name off_loopback_test revocation_test unknown_users_test)
  varve_script_test(security.${name} LABELS process TIMEOUT 300
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py $<TARGET_FILE:varved> $<TARGET_FILE:varve> -)
endforeach()

# A sanitizer's own memory would swamp the measurement.
if(NOT VARVE_SANITIZE)
  varve_script_test(security.login_memory_test LABELS process slow TIMEOUT 300
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/login_memory_test.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>)
endif()
