find_package(rapidcheck REQUIRED)
varve_test(common_test
  FOLDERS base env record log sim
  DEPS varve_sample_batches varve_common_sim varve_inspect absl::flat_hash_set rapidcheck PkgConfig::ZSTD PkgConfig::LZ4
  ALONE log/producer_state_test.cc log/transaction_state_test.cc)
varve_test(value_test FOLDERS value DEPS varve_value)
varve_test(redaction_test FOLDERS http DEPS varve_http_client varve_common)
varve_test(pattern_test FOLDERS pattern DEPS varve_pattern)
if(VARVE_GRPC)
  varve_test(permissions_test FOLDERS definitions DEPS varve_definitions)
endif()
