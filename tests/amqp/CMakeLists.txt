# AMQP clients against real brokers. amqp_cluster.py reads the arguments.
set(python /usr/bin/python3 -B)
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(programs $<TARGET_FILE:varved> $<TARGET_FILE:varve> $<TARGET_FILE:varve-history-check>)

# Debian's pika and Celery.
foreach(name celery_test delivery_test errors_test listener_test patterns_test protocol_test security_test
    storage_test)
  varve_script_test(amqp.${name} LABELS process COMMAND ${python} ${here}/${name}.py ${programs})
endforeach()
set_tests_properties(amqp.listener_test PROPERTIES RESOURCE_LOCK port_5672)

# Clients from the language registries. Only scripts/test --clients runs the label `clients`.
foreach(path celery_test delivery_test errors_test patterns_test clients/aio_pika_test clients/java_test
    clients/nameko_test)
  get_filename_component(name ${path} NAME)
  varve_script_test(clients.amqp_${name} LABELS clients TIMEOUT 1200
    COMMAND ${python} ${here}/clients/with_current_python.py ${here}/${path}.py ${programs})
endforeach()
varve_pytest(clients.management_tools_test clients/management_tools_test.py LABELS clients TIMEOUT 1200)
