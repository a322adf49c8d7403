# The S3 store against servers on loopback.
add_executable(object_store_probe probe_main.cc)
varve_cold_target(object_store_probe)
target_link_libraries(object_store_probe PRIVATE varve_s3_store)

varve_pytest(object_store.s3_test s3_test.py PROGRAMS object_store_probe object_store_test)
varve_pytest(clients.minio_test minio_test.py PROGRAMS object_store_probe object_store_test LABELS clients)
varve_pytest(object_store.small_disk_test small_disk_test.py LABELS process slow TIMEOUT 3600)
