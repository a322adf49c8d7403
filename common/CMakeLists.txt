# Nouns, seams, record batch, entries. Knows absl and the compression libraries, nothing of ours.
varve_library(varve_common
  SOURCES
    log/aborted_ranges.cc
    base/bytes.cc
    base/check.cc
    record/compression.cc
    base/condition.cc
    log/config.cc
    base/crc32c.cc
    record/decompressor.cc
    log/derived_state.cc
    log/entry.cc
    base/error.cc
    base/error_detail.cc
    env/file_system.cc
    log/meta_entry.cc
    base/murmur2.cc
    env/posix_file_system.cc
    env/posix_reserved_port.cc
    log/producer_state.cc
    env/random.cc
    env/real_clock.cc
    record/record_batch.cc
    record/record_batch_builder.cc
    record/record_batch_reader.cc
    record/record_batch_thin.cc
    record/record_batch_validate.cc
    env/thread_executor.cc
    log/transaction_state.cc
    base/types.cc
  DEPS absl::status absl::statusor absl::strings absl::any_invocable absl::function_ref absl::flat_hash_map Threads::Threads
  PRIVATE_DEPS ZLIB::ZLIB PkgConfig::ZSTD PkgConfig::LZ4 Snappy::snappy)

# Simulated seams: deterministic scheduler, clock, executors, disk. For tests and the simulator only.
add_subdirectory(sim)
