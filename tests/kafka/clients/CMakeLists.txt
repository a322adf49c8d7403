# Clients from the language registries. Only scripts/test --clients runs the label `clients`.
foreach(name broker_options_test connect_test gaps_test java_security_test java_tools_test libraries_test
    oidc_provider_test openapi_test operations_test share_faults_test stream_processors_test streams_test)
  varve_pytest(clients.${name} ${name}.py LABELS clients)
endforeach()

# Cases that Debian's clients are too old for.
set(current REQUIREMENTS requirements.txt LABELS clients)
varve_pytest(clients.examples_test ../examples_test.py CASES producer ${current})
varve_pytest(clients.kip848_test ../groups_test.py CASES kip848 ${current})
varve_pytest(clients.librdkafka_faults_test librdkafka_faults_test.py ${current})
