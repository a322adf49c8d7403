# The web console against real brokers. tests/kafka/kafka_cluster.py reads the arguments, and needs no third one here.
function(varve_console_test name)
  varve_script_test(console.${name} LABELS process ${ARGN} TIMEOUT 600
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py $<TARGET_FILE:varved> $<TARGET_FILE:varve> -)
endfunction()

varve_console_test(api_test)
if(VARVE_CONSOLE)
  varve_console_test(browser_test)
  varve_console_test(messaging_test)
  varve_console_test(rebalance_test)
  varve_console_test(scale_test slow)
endif()
