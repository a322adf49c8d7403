# tests of storage

varve_test(state_store_conformance_test
  SOURCES state_store/state_store_conformance_test.cc state_store/state_store_rocksdb_test.cc
  DEPS varve_state_store LABELS conformance ALONE state_store/state_store_rocksdb_test.cc)
varve_test(inspect_test
  SOURCES tools/inspect_damage_test.cc tools/inspect_directory_maker.cc tools/inspect_test.cc
  DEPS varve_inspect nlohmann_json::nlohmann_json)

varve_test(journal_test
  SOURCES
    format/checkpoint_test.cc
    format/file_header_test.cc
    format/journal_commit_test.cc
    format/journal_frame_test.cc
    journal/journal_power_loss_test.cc
    journal/journal_queue_test.cc
    recovery/journal_recovery_test.cc
    ../support/storage/journal_script.cc
    journal/journal_space_test.cc
    journal/journal_spare_test.cc
    journal/journal_writer_test.cc
    recovery/peer_marks_test.cc
    recovery/recovery_table_test.cc
    journal/replica_table_test.cc
    recovery/restored_image_rule_test.cc
    segment/segment_writer_test.cc
  DEPS varve_storage varve_common_sim
  ALONE format/journal_commit_test.cc format/journal_frame_test.cc recovery/journal_recovery_test.cc journal/journal_writer_test.cc
    recovery/peer_marks_test.cc journal/replica_table_test.cc recovery/restored_image_rule_test.cc)

varve_test(compaction_test
  SOURCES
    log/compacted_copies_test.cc
    log/keyed_log.cc
    log/log_compaction_test.cc
    log/segment_rewriter_test.cc
    ../support/storage/directory_host.cc
  DEPS varve_storage varve_common_sim
  ALONE log/segment_rewriter_test.cc)

varve_test(segment_log_test
  SOURCES
    tools/accept_loss_test.cc
    recovery/damage_grades_test.cc
    ../support/storage/directory_host.cc
    disk/full_disk_test.cc
    journal/journal_stall_test.cc
    directory/local_directory_faults_test.cc
    directory/local_directory_test.cc
    ../support/storage/log_script.cc
    directory/many_groups_test.cc
    recovery/power_loss_test.cc
    recovery/restored_image_test.cc
    log/segment_log_property_test.cc
    log/segment_log_test.cc
    log/segment_log_trim_test.cc
    log/scrubber_test.cc
    log/state_files_test.cc
    log/staged_log_space_test.cc
    log/staged_log_test.cc
  DEPS varve_storage varve_common_sim
  ALONE recovery/damage_grades_test.cc directory/local_directory_test.cc recovery/restored_image_test.cc)

if(VARVE_PLANTED_DEFECTS)
  varve_test(fault_campaign_test
    SOURCES
      ../support/storage/directory_host.cc
      ../support/storage/fault_campaign.cc
      ../support/storage/fault_campaign_lies.cc
      ../support/storage/fault_campaign_run.cc
      ../support/storage/fault_campaign_targeted.cc
      fault_campaign/fault_campaign_test.cc
      ../support/storage/log_script.cc
      ../support/storage/log_script_shapes.cc
      fault_campaign/trailer_defect_test.cc
    DEPS varve_storage varve_common_sim PLAIN)
endif()

varve_test(golden_directory_test
  SOURCES golden/golden_directory.cc golden/golden_directory_test.cc
  DEPS varve_storage varve_common_sim)
target_compile_definitions(golden_directory_test PRIVATE
  VARVE_GOLDEN_DIRECTORY="${CMAKE_CURRENT_SOURCE_DIR}/golden")

varve_test(segment_log_stress_test
  SOURCES
    ../support/storage/directory_host.cc
    log/segment_log_stress_test.cc
  DEPS varve_storage varve_common_sim)

varve_test(segment_test
  SOURCES
    disk/dirty_budget_test.cc
    disk/disk_watch_test.cc
    format/index_test.cc
    segment/log_cache_test.cc
    tools/overlay_file_system_test.cc
    segment/segment_test.cc
    directory/set_aside_test.cc
    disk/space_reserve_test.cc
  DEPS varve_storage varve_common_sim)

varve_test(recovery_rows_test
  SOURCES
    ../support/storage/directory_host.cc
    ../support/storage/fault_campaign.cc
    ../support/storage/fault_campaign_run.cc
    ../support/storage/log_script.cc
    ../support/storage/log_script_shapes.cc
    recovery/lost_commit_test.cc
    recovery/recovery_rows_test.cc
    recovery/recovery_scenarios_files.cc
    recovery/recovery_scenarios_journal.cc
    recovery/recovery_stage.cc
  DEPS varve_storage varve_common_sim
  ALONE recovery/recovery_scenarios_files.cc)
target_compile_definitions(recovery_rows_test PRIVATE
  VARVE_RECOVERY_PAGE="${CMAKE_SOURCE_DIR}/docs/internals/recovery.md")

# Real power cuts; root and loop mounts.
if(VARVE_PLANTED_DEFECTS AND NOT VARVE_SANITIZE)
  add_executable(power_cut_writer ../support/storage/directory_host.cc power_cut/power_cut_writer.cc)
  target_include_directories(power_cut_writer PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(power_cut_writer PRIVATE varve_storage varve_common_sim GTest::gtest)
  varve_script_test(power_cut_test LABELS process TIMEOUT 900 COMMAND python3 -B
    ${CMAKE_CURRENT_SOURCE_DIR}/power_cut/power_cut_test.py $<TARGET_FILE:power_cut_writer>
    ${CMAKE_BINARY_DIR}/tmp/power_cut)
endif()
