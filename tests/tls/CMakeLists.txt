# TLS and logins on the gRPC, HTTP and peer ports of real brokers.
varve_pytest(tls.files_test tls_files_test.py CASES "not authority_is_replaced")
varve_pytest(tls.new_authority_test tls_files_test.py CASES authority_is_replaced LABELS process slow)
varve_pytest(tls.ports_test tls_ports_test.py)
varve_pytest(tls.secure_running_cluster_test secure_running_cluster_test.py)
varve_pytest(tls.external_policy_test external_policy_test.py CASES "not running_cluster")
varve_pytest(tls.external_running_cluster_test external_policy_test.py CASES running_cluster LABELS process slow)
