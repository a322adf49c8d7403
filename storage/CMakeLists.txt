# storage

# Folds of keyed partitions. The simulator links the in-memory store without RocksDB.
varve_library(varve_state_store_memory
  SOURCES state_store/state_store.cc state_store/state_store_memory.cc
  DEPS varve_common absl::function_ref
  PRIVATE_DEPS absl::synchronization)
varve_library(varve_state_store
  SOURCES state_store/state_store_rocksdb.cc
  DEPS varve_state_store_memory
  PRIVATE_DEPS absl::synchronization RocksDB::rocksdb-shared)

# Journal, segments, data directory.
varve_library(varve_storage
  SOURCES
    format/checkpoint.cc
    format/file_header.cc
    format/journal_commit.cc
    format/journal_frame.cc
    format/journal_mark.cc
    format/replica_record.cc
    tools/accept_loss.cc
    log/key_map.cc
    log/log_compaction.cc
    log/segment_rewriter.cc
    disk/disk_watch.cc
    segment/entry_cache.cc
    disk/file_pool.cc
    format/index_row.cc
    journal/journal_files.cc
    journal/journal_queue.cc
    recovery/journal_reader.cc
    recovery/journal_reader_commits.cc
    recovery/journal_replay.cc
    recovery/journal_scan.cc
    journal/journal_spare.cc
    journal/journal_writer.cc
    journal/journal_writer_idle.cc
    directory/directory_glance.cc
    journal/journal_writer_marks.cc
    directory/local_directory.cc
    directory/local_directory_marks.cc
    directory/local_directory_removal.cc
    tools/overlay_file_system.cc
    peer_marks.cc
    tools/recover_command.cc
    recovery/recovery.cc
    recovery_table.cc
    recovery/replica_recovery.cc
    recovery/replica_recovery_tail.cc
    journal/replica_table.cc
    restored_image.cc
    log/scrubber.cc
    segment/segment.cc
    log/segment_log.cc
    log/segment_log_compact.cc
    log/segment_log_install.cc
    log/segment_log_read.cc
    log/segment_log_state.cc
    log/segment_log_trim.cc
    format/segment_names.cc
    segment/segment_read.cc
    segment/segment_verify.cc
    segment/segment_writer.cc
    directory/set_aside.cc
    disk/space_reserve.cc
    log/staged_log.cc
    log/state_files.cc
  DEPS varve_common
  ALONE format/journal_commit.cc format/journal_frame.cc format/journal_mark.cc)

# Offline inspection of a data directory.
varve_library(varve_inspect
  SOURCES
    tools/inspect.cc
    tools/inspect_command.cc
    tools/inspect_files.cc
    tools/inspect_fold.cc
    tools/inspect_format.cc
    tools/inspect_journal.cc
    tools/inspect_json.cc
    tools/inspect_rehearsal.cc
    tools/inspect_segment.cc
    tools/inspect_state.cc
  DEPS varve_storage
  PRIVATE_DEPS nlohmann_json::nlohmann_json absl::str_format
  ALONE tools/inspect_files.cc tools/inspect_json.cc tools/inspect_segment.cc tools/inspect_state.cc)
