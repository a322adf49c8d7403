# varve against real Kafka and RabbitMQ: tests/differential/README.md
varve_pytest(differential.kafka_test kafka_test.py LABELS differential)
varve_pytest(differential.operations_test operations_test.py LABELS differential)
varve_pytest(differential.follower_test follower_test.py LABELS differential)
varve_pytest(differential.fields_test fields_test.py LABELS differential)
varve_pytest(differential.client_logs_test client_logs_test.py LABELS differential)
varve_pytest(differential.mirror_test mirror_test.py LABELS differential)
varve_pytest(differential.old_kafka_test old_kafka_test.py LABELS differential)
varve_pytest(differential.rabbitmq_test rabbitmq_test.py LABELS differential)
varve_pytest(differential.rabbitmq_move_test rabbitmq_move_test.py LABELS differential)
varve_pytest(differential.permissions_test permissions_test.py LABELS differential)
varve_pytest(differential.delayed_exchange_test delayed_exchange_test.py LABELS differential)
# This one needs neither of them.
varve_pytest(differential.comparison_test comparison_test.py LABELS process)
