# The examples that use generated gRPC stubs, on three brokers behind nginx. Go's need the Go module proxy.
varve_pytest(stubs.python_producers_test python_producers_test.py LABELS process TIMEOUT 300)
varve_pytest(clients.go_producers_test go_producers_test.py LABELS clients TIMEOUT 1200)
varve_pytest(stubs.python_consumer_test python_consumer_test.py LABELS process TIMEOUT 300)
varve_pytest(clients.go_consumer_test go_consumer_test.py LABELS clients TIMEOUT 1200)
