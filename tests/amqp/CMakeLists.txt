# AMQP clients against real brokers: Debian's pika and Celery.
foreach(name celery_test delivery_test errors_test listener_test patterns_test protocol_test security_test
    storage_test)
  varve_pytest(amqp.${name} ${name}.py)
endforeach()
set_tests_properties(amqp.listener_test PROPERTIES RESOURCE_LOCK port_5672)

# Clients from the language registries. Only scripts/test --clients runs the label `clients`.
foreach(path celery_test delivery_test errors_test patterns_test clients/aio_pika_test clients/java_test
    clients/nameko_test)
  get_filename_component(name ${path} NAME)
  varve_pytest(clients.amqp_${name} ${path}.py REQUIREMENTS clients/requirements.txt LABELS clients)
endforeach()
varve_pytest(clients.management_tools_test clients/management_tools_test.py LABELS clients)
