"""The topic setting value.format on every listener, and `varve consume --decode`."""
import itertools
import json

import confluent_kafka.admin
import msgpack
from amqp_cluster import refused
from command_cluster import cluster, on_terminal, produce_bytes, records, varve
from kafka.record.default_records import DefaultRecordBatchBuilder
from varve_harness import wait_for
from wire_client import WireClient

# isort: split

INVALID_RECORD = 87


def create(topic, value_format):
    varve("topic", "create", topic, "--set", f"value.format={value_format}")


def kafka_produce(topic, values, codec=0):
    batch = DefaultRecordBatchBuilder(2, codec, False, -1, -1, -1, 1 << 30)
    for number, value in enumerate(values):
        batch.append(number, 1000, b"key", value, [])
    data = [{"name": topic, "partition_data": [{"index": 0, "records": bytes(batch.build())}]}]
    with WireClient(cluster().bootstrap) as client:
        response = client.ask("Produce", 9, acks=-1, timeout_ms=30000, topic_data=data)
    return response["responses"][0]["partition_responses"][0]


def test_kafka_names_the_record_with_every_codec():
    padded = json.dumps({"pad": "x" * 100_000}).encode()
    for topic, good, bad in (("json", padded, b'{"a":}'), ("msgpack", msgpack.packb({1: "x" * 999}), b"\x92\x01")):
        create(topic, topic)
        for codec in range(5):
            answer = kafka_produce(topic, [good, None, bad, good], codec)
            assert answer["error_code"] == INVALID_RECORD, answer
            [error] = answer["record_errors"]
            assert error["batch_index"] == 2 and "record 2" in error["batch_index_error_message"], error
            assert kafka_produce(topic, [good, None], codec)["base_offset"] == 2 * codec


def test_limits_of_depth_and_size():
    create("limits", "json")
    assert kafka_produce("limits", [b"[" * 128 + b"]" * 128])["error_code"] == 0
    assert "more than 128 levels" in kafka_produce("limits", [b"[" * 129 + b"]" * 129])["error_message"]
    assert "too large to check" in kafka_produce("limits", [b" " * (32 << 20) + b"1"], codec=4)["error_message"]


def test_kafka_sets_and_describes_the_setting():
    admin = confluent_kafka.admin.AdminClient({"bootstrap.servers": cluster().bootstrap})
    topic = confluent_kafka.admin.NewTopic("set", 1, 1, config={"value.format": "msgpack"})
    admin.create_topics([topic])["set"].result(60)

    def described():
        [future] = admin.describe_configs([confluent_kafka.admin.ConfigResource("topic", "set")]).values()
        return future.result(60)

    assert described()["value.format"].value == "msgpack"
    assert "value.format" in varve("topic", "describe", "set").out
    assert '"none", "json", "msgpack"' in varve("topic", "alter", "set", "--set", "value.format=xml", code=2).err
    varve("topic", "alter", "set", "--unset", "value.format")
    assert "value.format" not in described()
    assert kafka_produce("set", [b"\xc1"])["error_code"] == 0


def test_the_command_line_names_the_line():
    create("lines", "json")
    failed = varve("produce", "lines", stdin=b'{"n":1}\n{"n":2}\n{n:3}\n{"n":4}\n', code=8)
    assert "line 3: the value is not valid JSON" in failed.err, failed.err
    assert "value 1 is not valid JSON" in varve("produce", "lines", "{", code=2).err
    varve("produce", "lines", "-k", "gone", "--tombstones", "")
    assert [record["value"] for record in records("lines")] == ['{"n":1}', '{"n":2}', None]


def test_grpc_is_refused_by_the_broker():
    varve("topic", "create", "grpc")
    # The command line checks values only if the topic has a format when it starts.
    with on_terminal("varve", "produce", "grpc", "--compress", "zstd", "-o", "json") as producer:
        producer.type("unchecked\n")
        wait_for(lambda: records("grpc"), "the first record")
        varve("topic", "alter", "grpc", "--set", "value.format=json")
        producer.type("malformed\n\x04")
        text = producer.finish(code=8)
    for wanted in ('"reason":"INVALID_VALUE"', "record 0 of the batch is not valid JSON", '"record":"0"'):
        assert wanted in text, text
    assert len(records("grpc")) == 1


def test_amqp_closes_the_channel_with_the_cause():
    create("amqp", "json")
    with cluster().amqp() as connection, refused(406, "not valid JSON"):
        channel = connection.channel()
        channel.confirm_delivery()
        for body in (b"1", b"{"):
            channel.basic_publish("varve.topic.amqp", "key", body)
    assert [record["value"] for record in records("amqp")] == ["1"]


def test_malformed_dead_letters_wait_and_let_the_others_pass():
    create("dead", "json")
    # A partition forwards 256 dead letters at once.
    bodies = ["1", *["{"] * 300, "2"]
    with cluster().amqp() as connection:
        channel = connection.channel()
        channel.exchange_declare("letters", "fanout")
        channel.exchange_bind("varve.topic.dead", "letters")
        channel.queue_declare("copies")
        channel.queue_bind("copies", "letters")
        channel.queue_declare("dying", arguments={"x-dead-letter-exchange": "letters"})
        varve("queue", "send", "dying", *bodies)
        *_, (last, _, _) = itertools.islice(channel.consume("dying"), len(bodies))
        channel.basic_nack(last.delivery_tag, multiple=True, requeue=False)
        wait_for(lambda: [record["value"] for record in records("dead")] == ["1", "2"], "the well-formed dead letters")
        varve("topic", "alter", "dead", "--unset", "value.format")
        wait_for(lambda: len(records("dead")) == len(bodies), "the malformed dead letters")
        assert channel.queue_declare("copies", passive=True).method.message_count == len(bodies)


def test_decode():
    varve("topic", "create", "mixed")
    values = [b'{ "a": [1] }', msgpack.packb({1: b"\xff"}), b"[INFO] a\x1b[2J\nb", b"\x00\xfe", b'{"a":']
    produce_bytes("mixed", *values)
    shown = varve("consume", "mixed", "-e", "--decode", "auto")
    assert shown.out.splitlines() == ['{"a":[1]}', '{"1":{"$binary":"/w=="}}', r"[INFO] a\x1b[2J\nb", "00fe", '{"a":']
    assert shown.err == "warning: the value at offset 4 of mixed/0 is not valid JSON: unexpected end after 5 bytes\n"
    assert varve("consume", "mixed", "-e", "--decode", "hex").out.split() == [value.hex() for value in values]
    assert varve("consume", "mixed", "-e", "--decode", "msgpack").err.count("not valid MessagePack") == 4
    decoded = records("mixed", "--decode", "json")
    assert decoded[0]["decoded"] == {"a": [1]}
    assert (decoded[3]["decoded_as"], "decode_error" in decoded[3]) == ("hex", True)

    create("scalars", "msgpack")
    produce_bytes("scalars", b"1")
    assert varve("consume", "scalars", "-e", "--decode", "auto").out == "49\n"


def test_a_terminal_gets_only_text():
    varve("topic", "create", "hostile")
    varve("produce", "hostile", "-k", "\x1b]0;x\x07", "-H", "h=\u009b2J", '{"a":"\u202e"}')
    for options, wanted in ((["-f", "%k %h %v\\n"], r'\x1b]0;x\x07 h=\u009b2J {"a":"\u202e"}'),
                            (["--decode", "auto"], '{\r\n  "a": "\\u202e"\r\n}'), (["-o", "jsonl"], r"\u009b2J")):
        with on_terminal("varve", "consume", "hostile", "-e", *options) as terminal:
            text = terminal.finish()
        assert wanted in text and text.replace("\r\n", "").isprintable(), text


def test_jsonl_is_read_back():
    varve("topic", "create", "original", "copy")
    lines = [{"key_base64": "/w==", "value_base64": "gQEC", "timestamp_ms": 5,
              "headers": [{"key": "h", "value_base64": "/g=="}, {"key": "h", "value": None}]},
             {"key": "k", "value": None, "timestamp_ms": 1714564800250, "headers": []}]
    varve("produce", "original", "--records", "jsonl", stdin="\n".join(map(json.dumps, lines)).encode())
    dump = varve("consume", "original", "-e", "-o", "jsonl", "--decode", "auto").stdout
    varve("produce", "copy", "--records", "jsonl", stdin=dump)
    assert records("copy") == [{"topic": "copy", "partition": 0, "offset": i, **line} for i, line in enumerate(lines)]
    torn = varve("produce", "copy", "--records", "jsonl", stdin=b'{"value":"a"}\0{"value":"b"}\n', code=2)
    assert "line 1: the line has a NUL byte" in torn.err, torn.err


def test_the_setting_survives_a_restart():
    create("kept", "json")
    cluster().brokers[1].kill()
    cluster().brokers[1].start()
    wait_for(lambda: kafka_produce("kept", [b"1"])["error_code"] == 0, "a leader")
    assert kafka_produce("kept", [b"x"])["error_code"] == INVALID_RECORD
