# Basic types, the injected interfaces, the record batch and log entries. Depends on no other module.
varve_library(varve_common HOT
  FOLDERS base env record log
  DEPS absl::status absl::statusor absl::strings absl::any_invocable absl::function_ref absl::flat_hash_map Threads::Threads
  PRIVATE_DEPS ZLIB::ZLIB PkgConfig::ZSTD PkgConfig::LZ4 Snappy::snappy)
