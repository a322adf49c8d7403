# The S3 store against servers on loopback.
add_executable(object_store_probe probe_main.cc)
varve_cold_target(object_store_probe)
target_link_libraries(object_store_probe PRIVATE varve_s3_store)

set(pytest env PROBE=$<TARGET_FILE:object_store_probe> CONFORMANCE=$<TARGET_FILE:object_store_test>
  /usr/bin/python3 -B -m pytest --verbose)
varve_script_test(object_store.s3_test COMMAND ${pytest} ${CMAKE_CURRENT_SOURCE_DIR}/s3_test.py)
varve_script_test(clients.minio_test LABELS clients TIMEOUT 1200
  COMMAND ${pytest} ${CMAKE_CURRENT_SOURCE_DIR}/minio_test.py)
varve_pytest(object_store.small_disk_test small_disk_test.py LABELS process slow TIMEOUT 3600)
