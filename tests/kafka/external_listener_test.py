"""The external listeners: a client is told the addresses of the listener through which it came.

The main listeners are on 127.0.0.1 and the external ones on 127.0.0.2.
"""
import functools
import json
import re
import struct
import subprocess
import urllib.request

import grpc
from raw_protocol import receive
from secure_cluster import SecureCluster, fetch_request, password_of, produce_request
from varve_harness import Cluster, once_per_file, program, reserved_ports, rpc, run, until_file_ends, wait_for
from wire_client import WireClient

cluster_pb2, error_pb2, group_pb2, log_pb2 = (rpc.MODULES[name] for name in ("cluster", "error", "group", "log"))

EXTERNAL = {"external.grpc.address": "127.0.0.2:0", "external.kafka.address": "127.0.0.2:0"}
INSIDE, OUTSIDE = "", "external_"  # the prefixes of the listeners' names


def addresses(cluster, listener):
    """Returns {node: address} of the brokers that have the listener."""
    ready = {node: broker.await_ready() for node, broker in cluster.brokers.items()}
    return {node: fields[listener] for node, fields in ready.items() if listener in fields}


def listed(brokers, id_field):
    return {broker[id_field]: f"{broker['host']}:{broker['port']}" for broker in brokers}


def ask(address, api, version, /, **fields):
    with WireClient(address) as client:
        return client.ask(api, version, **fields)


def await_registration(cluster):
    for side in (INSIDE, OUTSIDE):
        expected = addresses(cluster, side + "kafka")
        for address in expected.values():
            wait_for(lambda a=address, e=expected: listed(ask(a, "Metadata", 9)["brokers"], "node_id") == e, "brokers")


def varve(address, *arguments, **options):
    return run([program("VARVE"), *arguments, "--server", address], **options)


def create_topic(cluster, name):
    """Each broker leads one of its partitions. Returns the leader of partition 0."""
    cluster.varve("topic", "create", name, "--partitions", "3", "--replication", "3")

    def leaders(broker):
        topic = ask(broker.kafka, "Metadata", 9, topics=[{"name": name}])["topics"][0]
        return tuple(partition["leader_id"] for partition in topic["partitions"])

    def agreed():
        views = {leaders(broker) for broker in cluster.brokers.values()}
        return len(views) == 1 and sorted(view := views.pop()) == [1, 2, 3] and view[0]

    return wait_for(agreed, "three leaders")


@once_per_file
def shared():
    cluster = until_file_ends(Cluster(3, EXTERNAL))
    await_registration(cluster)
    cluster.leader = create_topic(cluster, "t")
    cluster.follower = cluster.leader % 3 + 1
    return cluster


def metric(cluster, series):
    total = 0
    for broker in cluster.brokers.values():
        with urllib.request.urlopen(f"http://{broker.http}/metrics", timeout=60) as page:
            total += float(re.search(rf"^{re.escape(series)} (\S+)$", page.read().decode(), re.MULTILINE)[1])
    return total


def accepted(cluster, side):
    return [metric(cluster, f'varve_connections_accepted_total{{listener="{side}{protocol}"}}')
            for protocol in ("grpc", "kafka")]


def grpc_call(address, method, request, reply_type):
    """Returns the replies up to the first error, and the address that the error names."""
    def leader_in(status):
        return error_pb2.ErrorInfo.FromString(status.details[0].value).metadata.get("leader_address")

    with grpc.insecure_channel(address) as channel:
        stub = channel.stream_stream(f"/varve.v1.{method}", lambda message: message.SerializeToString(),
                                     reply_type.FromString)
        replies = []
        try:
            for reply in stub(iter(request), timeout=60, metadata=list(rpc.DIRECT.items())):
                replies.append(reply)
                for _, value in reply.ListFields():
                    for item in value if hasattr(value, "extend") else [value]:
                        if hasattr(item, "error") and item.error.code:
                            return replies, leader_in(item.error)
        except grpc.RpcError as error:
            details = dict(error.trailing_metadata())["grpc-status-details-bin"]
            return replies, leader_in(error_pb2.Status.FromString(details))
    return replies, None


def coordinator(address, group):
    return wait_for(lambda: (found := ask(address, "FindCoordinator", 3, key=group))["error_code"] == 0 and found,
                    "a coordinator")


def test_clients_stay_on_their_side():
    cluster = shared()
    for side, other in ((INSIDE, OUTSIDE), (OUTSIDE, INSIDE)):
        topic = side + "records"
        create_topic(cluster, topic)
        native, kafka = (addresses(cluster, side + protocol)[1] for protocol in ("grpc", "kafka"))
        before = accepted(cluster, other)
        for partition in "012":
            run(["kcat", "-b", kafka, "-P", "-t", topic, "-p", partition], stdin=f"k{partition}\n")
            varve(native, "produce", topic, f"v{partition}", "--partition", partition, "--transactional-id", partition)
        records = ["k0", "k1", "k2", "v0", "v1", "v2"]
        assert sorted(varve(native, "consume", topic, "-g", topic, "-e").split()) == records
        consumed = run(["kcat", "-b", kafka, "-o", "beginning", "-c", "6", "-G", "k" + topic, topic])
        assert sorted(consumed.split()) == records
        varve(native, "queue", "create", topic)
        varve(native, "queue", "send", topic, "task")
        assert varve(native, "queue", "receive", topic, "--wait", "30s") == "task\n"
        wait_for(lambda native=native: cluster.cli.attempt("doctor", "--server", native).returncode == 0,
                 "varve doctor")
        assert accepted(cluster, other) == before


def test_kafka_responses_name_the_listener_of_the_request():
    cluster = shared()
    for side in (INSIDE, OUTSIDE):
        expected = addresses(cluster, side + "kafka")
        for address in expected.values():
            assert listed(ask(address, "DescribeCluster", 0)["brokers"], "broker_id") == expected
            found = coordinator(address, "g")
            assert f"{found['host']}:{found['port']}" == expected[found["node_id"]]
        host, port = expected[cluster.leader].split(":")
        topic_id = ask(expected[1], "Metadata", 12, topics=[{"name": "t"}])["topics"][0]["topic_id"]
        fetch = fetch_request("t")
        fetch["topics"][0]["topic_id"] = topic_id
        fetch["topics"][0]["partitions"][0]["fetch_offset"] = 1 << 40  # A follower leaves this to the leader.
        # The leader hints are tagged fields, which WireClient skips.
        for api, version, fields in (("Produce", 10, produce_request("t")), ("Fetch", 16, fetch)):
            with WireClient(expected[cluster.follower]) as client:
                client.send(api, version, **fields)
                response = receive(client.socket, struct.unpack(">i", receive(client.socket, 4))[0])
            assert host.encode() + struct.pack(">i", int(port)) in response, api


def test_grpc_replies_name_the_listener_of_the_request():
    cluster = shared()
    for side in (INSIDE, OUTSIDE):
        expected, kafka = addresses(cluster, side + "grpc"), addresses(cluster, side + "kafka")
        call = functools.partial(grpc_call, expected[cluster.follower])
        (found,), _ = call("ClusterService/GetCluster", [cluster_pb2.GetClusterRequest()], cluster_pb2.GetClusterReply)
        # On the main listener, a broker without the setting advertise gives no address for itself.
        assert {b.node: b.address or expected[found.answering_node] for b in found.brokers} == expected
        assert {b.node: b.kafka_address for b in found.brokers} == kafka
        (found,), _ = call("ClusterService/DescribeBroker", [cluster_pb2.DescribeBrokerRequest()],
                           cluster_pb2.DescribeBrokerReply)
        assert {b.node: b.address for b in (found, *found.peers)} == expected


def test_grpc_redirects_name_the_listener_of_the_request():
    cluster = shared()
    batch = produce_request("t")["topic_data"][0]["partition_data"][0]["records"]
    node = coordinator(cluster.brokers[1].kafka, "g")["node_id"]
    heartbeat = group_pb2.HeartbeatRequest(group="g", member="m", session=1, subscription={"topics": ["t"]})
    for side in (INSIDE, OUTSIDE):
        expected = addresses(cluster, side + "grpc")
        for method, requests, reply in [
                ("Fetch", [log_pb2.FetchRequest(partitions=[{"topic": "t"}])], log_pb2.FetchReply),
                ("ProduceStream", [log_pb2.ProduceStreamRequest(open={"handle": 1, "topic": "t"}),
                                   log_pb2.ProduceStreamRequest(batch={"handle": 1, "batch": batch})],
                 log_pb2.ProduceStreamReply)]:
            named = grpc_call(expected[cluster.follower], "LogService/" + method, requests, reply)
            assert named[1] == expected[cluster.leader], (method, named)
        named = grpc_call(expected[node % 3 + 1], "GroupService/Heartbeat", [heartbeat], group_pb2.HeartbeatReply)
        assert named[1] == expected[node], named


def test_a_broker_without_the_listeners_is_hidden_and_reported():
    cluster = shared()
    broker = cluster.brokers[cluster.leader]
    broker.process.terminate()
    assert broker.process.wait(60) == 0
    broker.settings |= dict.fromkeys(EXTERNAL, "off")
    assert "external_grpc" not in broker.start()
    await_registration(cluster)
    outside = addresses(cluster, "external_grpc")[cluster.follower]
    (found,), _ = grpc_call(outside, "ClusterService/GetCluster", [cluster_pb2.GetClusterRequest()],
                            cluster_pb2.GetClusterReply)
    assert [(b.address, b.kafka_address) for b in found.brokers if b.node == broker.node] == [("", "")]
    conditions = json.loads(cluster.varve("doctor", "-o", "json", code=9))["conditions"]
    assert [c["cause"] for c in conditions if c["code"] == "external_listener_missing"] == [
        f"node {broker.node} lacks external.grpc.address and external.kafka.address, which other brokers have"]


def test_tls_and_logins_apply_outside():
    with SecureCluster(settings=dict.fromkeys(EXTERNAL, "127.0.0.1:0"), tls=True) as cluster:
        native, kafka = (addresses(cluster, OUTSIDE + protocol)[1] for protocol in ("grpc", "kafka"))
        tls = ("--tls-ca", cluster.ca)
        login = ("--user", "admin", "--password-file", cluster.directory / "password")
        varve(native, "topic", "create", "t", *tls, *login)
        for options, cause in (((), "TLS_REQUIRED"), (tls, "UNAUTHENTICATED")):
            done = subprocess.run([program("VARVE"), "topic", "list", "-o", "json", "--server", native, *options],
                                  capture_output=True, text=True, check=False)
            assert done.returncode != 0 and cause in done.stdout + done.stderr, done
        with WireClient(kafka, cluster.tls_context()) as client:
            assert client.try_login("admin", password_of("admin"))["error_code"] == 0
            assert listed(client.ask("Metadata", 9)["brokers"], "node_id") == {1: kafka}
        with WireClient(kafka, cluster.tls_context()) as client:
            client.send("Metadata", 9)
            client.await_close()
        with WireClient(kafka) as client:
            advice = client.ask("Metadata", 1)
            assert not advice["brokers"] and "TLS" in advice["topics"][0]["name"], advice


def test_advertised_addresses_are_used_and_doctor_probes_them():
    nowhere, native = (f"127.0.0.1:{port}" for port in reserved_ports(2))
    advertised = native.replace("127.0.0.1", "localhost")
    with Cluster(settings={"kafka.address": "off", "external.kafka.address": "127.0.0.2:0",
                           "external.kafka.advertise": nowhere, "external.grpc.address": native,
                           "external.grpc.advertise": advertised}) as cluster:
        assert listed(ask(addresses(cluster, "external_kafka")[1], "Metadata", 9)["brokers"], "node_id") == {1: nowhere}
        assert advertised in varve(native, "broker", "list")
        assert "healthy" in cluster.varve("doctor")
        assert f"advertises {nowhere}" in varve(native, "doctor", code=9)


def test_unusable_settings_are_refused():
    for section in ("external.grpc", "external.kafka"):
        for flags, cause in [([f"--{section}.advertise=a:1"], f"{section}.address, on which"),
                             ([f"--{section}.address=0.0.0.0:1"], "authentication is not required"),
                             ([f"--{section}.address=[::]:1", "--security.allow_anonymous=true"],
                              f"{section}.advertise")]:
            done = subprocess.run([program("VARVED"), "--check-config", "--data_dir=/data", *flags],
                                  capture_output=True, text=True, check=False)
            assert done.returncode == 78 and cause in done.stderr, done
