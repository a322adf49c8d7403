# Nouns, seams, record batch, entries. Knows absl and the compression libraries, nothing of ours.
varve_library(varve_common
  SOURCES
    aborted_ranges.cc
    bytes.cc
    check.cc
    compression.cc
    condition.cc
    config.cc
    crc32c.cc
    decompressor.cc
    derived_state.cc
    entry.cc
    error.cc
    error_detail.cc
    file_system.cc
    meta_entry.cc
    murmur2.cc
    posix_file_system.cc
    posix_reserved_port.cc
    producer_state.cc
    random.cc
    real_clock.cc
    record_batch.cc
    record_batch_builder.cc
    record_batch_reader.cc
    record_batch_thin.cc
    record_batch_validate.cc
    thread_executor.cc
    transaction_state.cc
    types.cc
  DEPS absl::status absl::statusor absl::strings absl::any_invocable absl::function_ref absl::flat_hash_map Threads::Threads
  PRIVATE_DEPS ZLIB::ZLIB PkgConfig::ZSTD PkgConfig::LZ4 Snappy::snappy)

# Simulated seams: deterministic scheduler, clock, executors, disk. For tests and the simulator only.
add_subdirectory(sim)
