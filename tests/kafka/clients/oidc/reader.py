"""Prints what it reads, and renews its token meanwhile: reader.py librdkafka|pika ADDRESS TOKEN_URL"""
import base64
import json
import sys
import urllib.request

library, address, token_url = sys.argv[1:]


def read_topic():
    import confluent_kafka
    consumer = confluent_kafka.Consumer({
        "bootstrap.servers": address, "group.id": "librdkafka", "auto.offset.reset": "earliest",
        "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.method": "oidc",
        "sasl.oauthbearer.client.id": "billing", "sasl.oauthbearer.client.secret": "secret",
        "sasl.oauthbearer.token.endpoint.url": token_url})
    consumer.subscribe(["orders"])
    while True:
        if (record := consumer.poll(1)) is not None:
            print(record.error() or record.value().decode(), flush=True)


def fetch_token():
    login = {"Authorization": "Basic " + base64.b64encode(b"billing:secret").decode()}
    with urllib.request.urlopen(urllib.request.Request(token_url, b"grant_type=client_credentials", login)) as reply:
        return json.load(reply)["access_token"]


def read_queue():
    import pika
    host, port = address.split(":")
    connection = pika.BlockingConnection(
        pika.ConnectionParameters(host, int(port), credentials=pika.PlainCredentials("", fetch_token())))
    channel = connection.channel()
    channel.queue_declare("orders", durable=True, arguments={"x-varve-topic": "orders"})
    for _, _, body in channel.consume("orders", auto_ack=True, inactivity_timeout=5):
        if body:
            print(body.decode(), flush=True)
        connection.update_secret(fetch_token(), "renewal")


{"librdkafka": read_topic, "pika": read_queue}[library]()
