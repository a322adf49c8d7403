# Clients from the language registries. Only scripts/test --clients runs the label `clients`.
set(programs $<TARGET_FILE:varved> $<TARGET_FILE:varve> $<TARGET_FILE:varve-history-check>)
set(python /usr/bin/python3 -B)
set(here ${CMAKE_CURRENT_SOURCE_DIR})

foreach(name libraries_test java_tools_test java_security_test streams_test connect_test)
  varve_script_test(clients.${name} LABELS clients TIMEOUT 1200 COMMAND ${python} ${here}/${name}.py ${programs})
endforeach()
foreach(name broker_options_test gaps_test openapi_test share_faults_test stream_processors_test)
  varve_pytest(clients.${name} ${name}.py LABELS clients TIMEOUT 1200)
endforeach()

varve_pytest(clients.operations_test operations_test.py LABELS clients TIMEOUT 1200)

varve_pytest(clients.oidc_provider_test oidc_provider_test.py LABELS clients TIMEOUT 1200)

# Cases of the default tests that Debian's clients are too old for.
varve_script_test(clients.examples_test LABELS clients TIMEOUT 1200
  COMMAND ${python} ${here}/with_current_python.py ${here}/../examples_test.py ${programs} producer)
varve_script_test(clients.kip848_test LABELS clients TIMEOUT 1200
  COMMAND ${python} ${here}/with_current_python.py ${here}/../groups_test.py ${programs} kip848)
varve_script_test(clients.librdkafka_faults_test LABELS clients TIMEOUT 1200
  COMMAND ${python} ${here}/with_current_python.py ${here}/librdkafka_faults_test.py ${programs})
