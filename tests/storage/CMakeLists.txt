varve_test(storage_test
  FOLDERS disk state_store format journal segment log recovery directory tools golden
  DEPS varve_storage_test_support varve_inspect varve_state_store RocksDB::rocksdb-shared nlohmann_json::nlohmann_json
  DEFINES VARVE_GOLDEN_DIRECTORY="${CMAKE_CURRENT_SOURCE_DIR}/golden"
  ALONE state_store/state_store_rocksdb_test.cc)

if(VARVE_PLANTED_DEFECTS AND NOT VARVE_SANITIZE)
  varve_test(fault_campaign_test FOLDERS fault_campaign DEPS varve_storage_test_support PLAIN)

  # Real power cuts; they need root and loop mounts.
  add_executable(power_cut_writer power_cut/power_cut_writer.cc)
  varve_cold_target(power_cut_writer)
  target_link_libraries(power_cut_writer PRIVATE varve_storage_test_support)
  varve_pytest(power_cut_test power_cut/power_cut_test.py PROGRAMS power_cut_writer)
endif()
