# State machines' storage. The simulator links the in-memory store without RocksDB.
varve_library(varve_state_store_memory HOT
  FOLDERS state_store EXCEPT state_store/state_store_rocksdb.cc state_store/state_store_rocksdb_env.cc
  DEPS varve_common absl::function_ref
  PRIVATE_DEPS absl::synchronization)
varve_library(varve_state_store COLD
  SOURCES state_store/state_store_rocksdb.cc state_store/state_store_rocksdb_env.cc
  DEPS varve_state_store_memory
  PRIVATE_DEPS absl::synchronization RocksDB::rocksdb-shared)

# Journal, segments and the data directory.
varve_library(varve_storage HOT
  FOLDERS . disk format journal segment log recovery directory
  TOGETHER "(disk|format)?" "segment|log" "journal|recovery|directory"
  DEPS varve_common absl::btree
  ALONE format/journal_commit.cc format/journal_frame.cc format/journal_mark.cc)

# Offline inspection and recovery of a data directory.
varve_library(varve_inspect COLD
  FOLDERS tools
  DEPS varve_storage
  PRIVATE_DEPS nlohmann_json::nlohmann_json
  ALONE tools/inspect_files.cc tools/inspect_json.cc tools/inspect_segment.cc tools/inspect_state.cc
    tools/recover_command.cc)
