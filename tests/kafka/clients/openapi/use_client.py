"""Uses the generated package varve_client, and checks each request and response against the document.

Usage: use_client.py URL AUTHORIZATION
"""
import json
import sys

import httpx
from openapi_schema_validator import OAS30Validator
from varve_client import AuthenticatedClient, models
from varve_client.api.log_service import fetch, produce
from varve_client.api.queue_service import create_queue, describe_queue, receive, send, settle
from varve_client.api.topic_service import create_topic, get_topic

URL, AUTHORIZATION = sys.argv[1:]
DOCUMENT = httpx.get(f"{URL}/v1/openapi.json").json()
for described in DOCUMENT["components"]["schemas"].values():
    if "properties" in described:  # The document allows unknown fields, because later releases add some.
        described["additionalProperties"] = False


def check_against_document(response):
    operation = DOCUMENT["paths"][response.request.url.path]["post"]
    reply = operation["responses"].get(str(response.status_code), operation["responses"]["default"])
    for part, body in (operation["requestBody"], response.request.content), (reply, response.read()):
        schema = part["content"]["application/json"]["schema"]
        OAS30Validator(schema | {"components": DOCUMENT["components"]}).validate(json.loads(body))


def use_topic(client):
    assert get_topic.sync(client=client, body=models.GetTopicRequest(name="t")).details[0].reason == "UNKNOWN_TOPIC"
    create_topic.sync(client=client, body=models.CreateTopicRequest(name="t", partitions=1))
    records = [models.PlainRecord(key_text="17", value_text="payé", timestamp_ms="1700000000000",
                                  headers=[models.RecordHeader(key="h", value_text="1")]),
               models.PlainRecord(value="/w==")]
    produced = produce.sync(client=client, varve_base64=True, body=models.ProduceRequest(
        topic="t", acks=models.Acks.ACKS_ALL, items=[models.ProduceItem(records=models.PlainRecords(records=records))]))
    assert produced.results[0].base_offset == "0"
    text, binary = fetch.sync(client=client, text=True, body=models.FetchRequest(
        partitions=[models.FetchPartition(topic="t")])).results[0].records
    assert (text.key_text, text.value_text, text.headers[0].value_text) == ("17", "payé", "1")
    assert (binary.value, bool(binary.value_text), binary.offset) == ("/w==", False, "1")


def use_queue(client):
    create_queue.sync(client=client, body=models.CreateQueueRequest(queue="q"))
    headers = models.QueueMessageHeaders()
    headers["tries"] = models.QueueValue(array=models.QueueArray(values=[models.QueueValue(integer="3")]))
    send.sync(client=client, body=models.SendMessagesRequest(
        queue="q", messages=[models.QueueMessage(body_text="job", headers=headers)]))
    [delivery] = receive.sync(client=client, text=True, timeout_ms=20_000,
                              body=models.ReceiveMessagesRequest(queue="q", wait_ms=10_000)).deliveries
    assert (delivery.message.body_text, delivery.message.headers["tries"]) == ("job", headers["tries"])
    settled = settle.sync(client=client, body=models.SettleMessagesRequest(settlements=[
        models.QueueSettlement(receipt=delivery.receipt, action=models.QueueSettlementAction.ACKNOWLEDGE)]))
    assert not settled.results[0].error
    queue = describe_queue.sync(client=client, body=models.DescribeQueueRequest(queue="q")).queue
    assert queue.statistics.acknowledged == "1"


def main():
    prefix, token = AUTHORIZATION.split()
    with AuthenticatedClient(URL, token=token, prefix=prefix,
                             httpx_args={"event_hooks": {"response": [check_against_document]}}) as client:
        use_topic(client)
        use_queue(client)
        # The methods that only read must answer with a reply or an error of the described form.
        for path in DOCUMENT["paths"]:
            if path.split("/")[-1].startswith(("List", "Describe", "Get")):
                client.get_httpx_client().post(path, json={})


if __name__ == "__main__":
    main()
