"""Clients of the gRPC and JSON APIs that log in as the application, and outlast faults."""
import base64
import http.client
import json
import time

from deployment import PASSWORD, PATIENCE, USER
from google.protobuf import json_format
from varve_harness import Refused, rpc

LOGIN = {"authorization": "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}
CALL_SECONDS = 20


class GrpcClient:
    """Belongs to one thread. It moves to the next broker after an error that may be retried, and raises any other."""

    headers = LOGIN

    def __init__(self, cluster):
        self._brokers = list(cluster)
        self._connections = {}

    def _send(self, broker, method, fields):
        if broker not in self._connections:
            self._connections[broker] = rpc.open_channel(broker.grpc, broker.authority)
        return rpc.call(self._connections[broker], method, fields, self.headers, CALL_SECONDS)

    def _move_on(self, error, deadline):
        if not error.retryable or time.monotonic() > deadline:
            raise error
        self._brokers.append(self._brokers.pop(0))
        time.sleep(0.1)

    def call(self, method, **fields):
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                return self._send(self._brokers[0], method, fields)
            except Refused as error:
                self._move_on(error, deadline)

    def call_for_each(self, method, field, items, **fields):
        """Returns a result for each item. It sends all in one request, and then repeats those that have failed."""
        deadline, results = time.monotonic() + PATIENCE, {}
        while open_items := [index for index in range(len(items)) if index not in results]:
            reply = self.call(method, **{field: [items[index] for index in open_items]}, **fields)
            answers = dict(zip(open_items, reply.results, strict=True))
            results |= {index: result for index, result in answers.items() if not result.error.code}
            if errors := [rpc.refusal(result.error) for result in answers.values() if result.error.code]:
                self._move_on(min(errors, key=lambda error: error.retryable), deadline)
        return [results[index] for index in range(len(items))]

    def fetch(self, topic, offsets, **fields):
        """`offsets` has the offset for each partition."""
        wanted = [{"topic": topic, "partition": partition, "offset": offset} for partition, offset in offsets.items()]
        return self.call_for_each("Fetch", "partitions", wanted, plain_records=True, **fields)

    def bounds(self, topic, partition):
        items = [{"topic": topic, "partition": partition, "position": {at: True}} for at in ("start", "end")]
        return [result.offset for result in self.call_for_each("ListOffsets", "items", items)]

    def read(self, topic, partition, begin, end):
        records, deadline = [], time.monotonic() + PATIENCE
        while begin < end:
            assert time.monotonic() < deadline, f"{topic}/{partition} has nothing between {begin} and {end}"
            (result,) = self.fetch(topic, {partition: begin}, max_wait_ms=500, min_bytes=1)
            records += [record for record in result.records if record.offset < end]
            begin = result.next_offset
        return records


class ForwardedClient(GrpcClient):
    """Lets its broker forward the calls to the leaders."""

    headers = LOGIN | {"varve-forward": "true"}


class JsonClient(GrpcClient):
    """Makes the same calls over HTTPS, on connections that it keeps alive."""

    def _send(self, broker, method, fields):
        described = rpc.METHODS[method]
        request = json_format.MessageToJson(rpc.MESSAGES[described.input_type.name](**fields))
        if broker not in self._connections:
            self._connections[broker] = http.client.HTTPSConnection(
                broker.http, timeout=CALL_SECONDS, context=broker.authority.context())
        connection = self._connections[broker]
        try:
            connection.request("POST", f"/v1/{described.containing_service.name}/{method}", request,
                               LOGIN | {"Content-Type": "application/json", "varve-base64": "true"})
            response = connection.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise Refused("http", repr(error), {"retryable": "true"}) from None
        if response.status != 200 and b'"results":' not in body:
            retryable = response.status in (422, 429, 503, 504)
            raise Refused(f"http:{response.status}", body.decode(), {"retryable": str(retryable).lower()})
        return self._parse(json.loads(body), rpc.MESSAGES[described.output_type.name]())

    @staticmethod
    def _parse(document, reply):
        """The details of an error are in a form of their own, which protobuf's parser does not know."""
        for of_status in "code", "message", "details":  # A reply with failed items has them too.
            document.pop(of_status, None)
        errors = [result.pop("error", None) for result in document.get("results", [])]
        json_format.ParseDict(document, reply)
        for index, error in enumerate(errors):
            if error:
                status, details = reply.results[index].error, error["details"][0]
                status.code, status.message = error["code"], error["message"]
                info = rpc.MESSAGES["ErrorInfo"](reason=details["reason"], metadata=details.get("metadata"))
                status.details.add(value=info.SerializeToString())
        return reply
