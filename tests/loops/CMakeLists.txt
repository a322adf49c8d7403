# The loops that the client libraries run, under faults and with many threads.
add_executable(varve_loop_member member.cc)
target_compile_options(varve_loop_member PRIVATE ${VARVE_COLD_OPTIONS})
target_link_libraries(varve_loop_member PRIVATE varve::client)
if(TARGET varve_tsan_ordering)
  target_link_libraries(varve_loop_member PRIVATE varve_tsan_ordering)
endif()
varve_pytest(loops.threads_test threads_test.py PROGRAMS varve_loop_member)
varve_pytest(loops.faults_test faults_test.py PROGRAMS varve_loop_member LABELS chaos)
