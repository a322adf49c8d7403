# Queues on real brokers, through the command line, gRPC and the examples.
varve_pytest(queues.cli_test cli_test.py)
varve_pytest(queues.grpc_test grpc_test.py)
varve_pytest(queues.examples_test examples_test.py PROGRAMS varve_example_queue_worker)
set_tests_properties(queues.examples_test PROPERTIES RESOURCE_LOCK port_5672)
varve_pytest(queues.failover_test failover_test.py CASES "not test_long")
varve_pytest(queues.long_failover_test failover_test.py CASES test_long LABELS process slow)
varve_pytest(queues.lease_test lease_test.py LABELS process slow)
varve_pytest(queues.safe_defaults_test safe_defaults_test.py)
