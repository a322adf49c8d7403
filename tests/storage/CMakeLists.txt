# tests of storage

varve_test(state_store_conformance_test
  SOURCES state_store_conformance_test.cc state_store_rocksdb_test.cc
  DEPS varve_state_store LABELS conformance ALONE state_store_rocksdb_test.cc)
varve_test(inspect_test
  SOURCES inspect_damage_test.cc inspect_directory_maker.cc inspect_test.cc
  DEPS varve_inspect nlohmann_json::nlohmann_json)

varve_test(journal_test
  SOURCES
    checkpoint_test.cc
    file_header_test.cc
    journal_commit_test.cc
    journal_frame_test.cc
    journal_power_loss_test.cc
    journal_queue_test.cc
    journal_recovery_test.cc
    journal_script.cc
    journal_space_test.cc
    journal_spare_test.cc
    journal_writer_test.cc
    peer_marks_test.cc
    recovery_table_test.cc
    replica_table_test.cc
    restored_image_rule_test.cc
    segment_writer_test.cc
  DEPS varve_storage varve_common_sim
  ALONE journal_commit_test.cc journal_frame_test.cc journal_recovery_test.cc journal_writer_test.cc
    peer_marks_test.cc replica_table_test.cc restored_image_rule_test.cc)

varve_test(compaction_test
  SOURCES
    compaction/compacted_copies_test.cc
    compaction/keyed_log.cc
    compaction/log_compaction_test.cc
    compaction/segment_rewriter_test.cc
    directory_host.cc
  DEPS varve_storage varve_common_sim
  ALONE compaction/segment_rewriter_test.cc)

varve_test(segment_log_test
  SOURCES
    accept_loss_test.cc
    damage_grades_test.cc
    directory_host.cc
    full_disk_test.cc
    journal_stall_test.cc
    local_directory_faults_test.cc
    local_directory_test.cc
    log_script.cc
    many_groups_test.cc
    power_loss_test.cc
    restored_image_test.cc
    segment_log_property_test.cc
    segment_log_test.cc
    segment_log_trim_test.cc
    scrubber_test.cc
    state_files_test.cc
    staged_log_space_test.cc
    staged_log_test.cc
  DEPS varve_storage varve_common_sim
  ALONE damage_grades_test.cc local_directory_test.cc restored_image_test.cc)

if(VARVE_PLANTED_DEFECTS)
  varve_test(fault_campaign_test
    SOURCES
      directory_host.cc
      fault_campaign.cc
      fault_campaign_lies.cc
      fault_campaign_run.cc
      fault_campaign_targeted.cc
      fault_campaign_test.cc
      log_script.cc
      log_script_shapes.cc
      trailer_defect_test.cc
    DEPS varve_storage varve_common_sim PLAIN)
endif()

varve_test(golden_directory_test
  SOURCES golden/golden_directory.cc golden/golden_directory_test.cc
  DEPS varve_storage varve_common_sim)
target_compile_definitions(golden_directory_test PRIVATE
  VARVE_GOLDEN_DIRECTORY="${CMAKE_CURRENT_SOURCE_DIR}/golden")

varve_test(segment_log_stress_test
  SOURCES
    directory_host.cc
    segment_log_stress_test.cc
  DEPS varve_storage varve_common_sim)

varve_test(segment_test
  SOURCES
    dirty_budget_test.cc
    disk_watch_test.cc
    index_test.cc
    log_cache_test.cc
    overlay_file_system_test.cc
    segment_test.cc
    set_aside_test.cc
    space_reserve_test.cc
  DEPS varve_storage varve_common_sim)

varve_test(recovery_rows_test
  SOURCES
    directory_host.cc
    fault_campaign.cc
    fault_campaign_run.cc
    log_script.cc
    log_script_shapes.cc
    lost_commit_test.cc
    recovery_rows_test.cc
    recovery_scenarios_files.cc
    recovery_scenarios_journal.cc
    recovery_stage.cc
  DEPS varve_storage varve_common_sim
  ALONE recovery_scenarios_files.cc)
target_compile_definitions(recovery_rows_test PRIVATE
  VARVE_RECOVERY_PAGE="${CMAKE_SOURCE_DIR}/docs/recovery.md")

# Real power cuts; root and loop mounts.
if(VARVE_PLANTED_DEFECTS AND NOT VARVE_SANITIZE)
  add_executable(power_cut_writer directory_host.cc power_cut/power_cut_writer.cc)
  target_include_directories(power_cut_writer PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(power_cut_writer PRIVATE varve_storage varve_common_sim GTest::gtest)
  varve_script_test(power_cut_test LABELS process TIMEOUT 900 COMMAND python3 -B
    ${CMAKE_CURRENT_SOURCE_DIR}/power_cut/power_cut_test.py $<TARGET_FILE:power_cut_writer>
    ${CMAKE_BINARY_DIR}/tmp/power_cut)
endif()
