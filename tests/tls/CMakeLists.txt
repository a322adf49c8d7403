# TLS and logins on the gRPC, HTTP and peer ports of real brokers. Further arguments select test classes.
function(varve_tls_test name file labels)
  varve_script_test(tls.${name} LABELS ${labels} TIMEOUT 300
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${file} $<TARGET_FILE:varved> $<TARGET_FILE:varve> ${ARGN})
endfunction()

varve_tls_test(files_test tls_files_test.py process CheckConfig Reload)
varve_tls_test(new_authority_test tls_files_test.py "process;slow" NewAuthority)
varve_tls_test(ports_test tls_ports_test.py process)
varve_tls_test(secure_running_cluster_test secure_running_cluster_test.py process)
