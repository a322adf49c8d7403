# The promises that both client libraries keep. README.md says how the scenarios work.
add_executable(varve_contract_driver cxx_driver.cc)
target_include_directories(varve_contract_driver PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_options(varve_contract_driver PRIVATE ${VARVE_COLD_OPTIONS})
target_link_libraries(varve_contract_driver PRIVATE varve::client nlohmann_json::nlohmann_json)
foreach(file producing_test.py
             commits_test.py transactions_test.py flush_test.py errors_test.py positions_test.py liveness_test.py
             run_test.py run_batches_test.py run_failures_test.py queue_run_test.py transform_test.py
             transform_failures_test.py
             own_loop_test.py dead_letters_test.py failed_output_test.py queue_outage_test.py
             reading_test.py keys_test.py times_test.py)
  get_filename_component(name ${file} NAME_WE)
  varve_pytest(contract.${name} ${file} PROGRAMS varve_contract_driver LABELS process)
  # The Python package again, with the current grpcio and protobuf from PyPI.
  varve_pytest(clients.contract_${name} ${file} REQUIREMENTS ../python_client/requirements.txt
    CASES "blocking or asyncio" LABELS clients)
endforeach()

# The first C++ block of the guide is a whole program.
set(guide ${PROJECT_SOURCE_DIR}/docs/guides/consuming.md)
add_custom_command(OUTPUT guide_consumer.cc DEPENDS ${guide} VERBATIM
  COMMAND sed -e "1,/^```cpp/d" -e "/^```/Q" ${guide} > guide_consumer.cc)
add_executable(varve_guide_consumer ${CMAKE_CURRENT_BINARY_DIR}/guide_consumer.cc)
target_compile_options(varve_guide_consumer PRIVATE ${VARVE_COLD_OPTIONS})
target_link_libraries(varve_guide_consumer PRIVATE varve::client)
varve_pytest(contract.examples_test examples_test.py PROGRAMS varve_guide_consumer varve_example_transform
  LABELS process)
