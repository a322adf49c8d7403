# The web console against real brokers.
varve_pytest(console.api_test api_test.py)
if(VARVE_CONSOLE)
  foreach(name browser_test events_test findings_test messaging_test queues_test rebalance_test
               rights_test topics_test)
    varve_pytest(console.${name} ${name}.py)
  endforeach()
  varve_pytest(console.incidents_test incidents_test.py PROGRAMS varve_faulty_machine)
  varve_pytest(console.scale_test scale_test.py LABELS process slow)
endif()
