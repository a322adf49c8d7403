# TLS and logins on the gRPC, HTTP and peer ports of real brokers. tls_cluster.py reads the arguments.
foreach(name tls_files_test tls_ports_test secure_running_cluster_test)
  varve_script_test(tls.${name} LABELS process TIMEOUT 300
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py $<TARGET_FILE:varved> $<TARGET_FILE:varve>)
endforeach()
