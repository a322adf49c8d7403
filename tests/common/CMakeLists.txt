# tests of common
# Byte formats.
add_library(varve_sample_batches STATIC EXCLUDE_FROM_ALL ../support/common/sample_batches.cc)
target_link_libraries(varve_sample_batches PUBLIC varve_common GTest::gtest)
find_package(rapidcheck REQUIRED)
varve_test(formats_test
  SOURCES log/config_test.cc base/crc32c_test.cc log/derived_state_test.cc log/entry_test.cc log/meta_entry_test.cc base/murmur2_test.cc
    log/producer_state_test.cc log/transaction_state_test.cc
  DEPS varve_sample_batches ALONE log/producer_state_test.cc log/transaction_state_test.cc)
varve_test(compression_test SOURCES record/compression_test.cc
  DEPS varve_sample_batches PkgConfig::ZSTD PkgConfig::LZ4)
varve_test(record_batch_test
  SOURCES record/record_batch_test.cc record/record_batch_thin_test.cc record/record_batch_validate_test.cc
  DEPS varve_sample_batches)
varve_test(record_batch_property_test SOURCES record/record_batch_property_test.cc
  DEPS varve_sample_batches rapidcheck)

# Seams, nouns and errors.
varve_test(nouns_test SOURCES base/bytes_test.cc base/condition_test.cc base/error_test.cc base/types_test.cc
  DEPS varve_common absl::flat_hash_set)
target_compile_definitions(nouns_test PRIVATE VARVE_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
varve_test(seams_conformance_test SOURCES env/clock_test.cc env/random_test.cc DEPS varve_common_sim LABELS conformance)
varve_test(executor_conformance_test SOURCES env/executor_conformance_test.cc DEPS varve_common_sim
  LABELS conformance)
varve_test(file_system_conformance_test SOURCES env/file_system_conformance_test.cc
  DEPS varve_common_sim varve_storage LABELS conformance)
varve_test(sim_seams_test
  SOURCES ../support/sim/faulty_file_system_test.cc ../support/sim/sim_crash_test.cc ../support/sim/sim_file_system_test.cc ../support/sim/sim_scheduler_test.cc
  DEPS varve_common_sim)
