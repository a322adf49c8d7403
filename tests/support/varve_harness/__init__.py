"""Starts real brokers for process tests and benchmarks. Importing it needs only the standard library.

A test is a pytest function in tests/process/AREA_test.py, and gets its brokers from a fixture:

    from varve_harness import wait_for

    def test_a_record_outlives_its_leader(make_cluster):
        cluster = make_cluster(3, {"rebalance.auto": False})
        cluster.create_topic("orders", settings={"retention.ms": 60_000})
        cluster.varve("produce", "orders", stdin="first\\n")
        cluster.api.leader("orders").kill()
        assert cluster.api.read("orders") == [(0, "first")]

    VARVED=build/dev/server/varved VARVE=build/dev/client/cli/varve \\
        /usr/bin/python3 -m pytest tests/process/AREA_test.py

A benchmark writes `with Cluster(3, varved=..., varve=..., small=False) as cluster:` instead.

    plugin.py        the fixtures make_cluster, cluster, shared_cluster, name, cleanup and work
    file_scope.py    once_per_file and until_file_ends
    namespaces.py    isolate_network and isolate_mounts
    cluster.py       Cluster: addresses, the command line, AMQP connections, TLS and logins, link cuts
    broker.py        Broker: settings, program, environment, kill, freeze, restart, wipe, log, HTTP, metrics
    api.py           cluster.api and broker.call: any gRPC method by name, and short forms for records
    certificates.py  Authority and Pair
    identity_provider.py  IdentityProvider: tokens, and the keys that verify them
    load_balancer.py start_nginx, start_haproxy: one address for a cluster's gRPC ports
    stubs.py         the commands of the Python and Go examples, with generated stubs
    manual.py        run_page: the examples of a page of the manual
    waiting.py       wait_for

Tests can also import wire_client (raw Kafka requests) and raw_amqp (raw AMQP frames).
"""
from .broker import Broker
from .certificates import Authority, Pair, openssl
from .cluster import ADMIN_PASSWORD, Cluster
from .errors import Refused, Skip
from .file_scope import once_per_file, until_file_ends
from .namespaces import isolate_mounts, isolate_network
from .ports import HOST, reserved_address, reserved_ports
from .programs import BUILD, ONLY_PROGRAMS, SOURCE, CommandLine, clean_environment, program, run
from .waiting import wait_for

__all__ = ["ADMIN_PASSWORD", "BUILD", "HOST", "ONLY_PROGRAMS", "SOURCE", "Authority", "Broker", "Cluster",
           "CommandLine", "Pair", "Refused", "Skip", "clean_environment", "isolate_mounts", "isolate_network",
           "once_per_file", "openssl", "program", "reserved_address", "reserved_ports", "run", "until_file_ends",
           "wait_for"]
