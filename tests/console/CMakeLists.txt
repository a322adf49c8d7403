# The web console against real brokers.
varve_pytest(console.api_test api_test.py TIMEOUT 600)
if(VARVE_CONSOLE)
  foreach(name browser_test events_test findings_test messaging_test queues_test rebalance_test
               rights_test topics_test)
    varve_pytest(console.${name} ${name}.py TIMEOUT 1200)
  endforeach()
  varve_pytest(console.incidents_test incidents_test.py PROGRAMS varve_faulty_machine TIMEOUT 600)
  varve_pytest(console.scale_test scale_test.py LABELS process slow TIMEOUT 600)
endif()
