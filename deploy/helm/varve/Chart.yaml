apiVersion: v2
name: varve
description: A cluster of varve brokers, a distributed log with gRPC, Kafka and AMQP listeners
type: application
version: 0.9.0
appVersion: 0.9.0
# The node id is the label apps.kubernetes.io/pod-index, which older versions do not set.
kubeVersion: ">=1.28.0-0"
