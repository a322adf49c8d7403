"""A client of RabbitMQ's management API, and requests that RabbitMQ 4.2 and varve answer alike."""
import base64
import dataclasses
import hashlib
import http.client
import json
import ssl
from collections.abc import Mapping
from typing import Any

from .broker import Broker


@dataclasses.dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)


class Management:
    def __init__(self, address: str, login: tuple[str, str] | None = ("guest", "guest"),
                 tls: ssl.SSLContext | None = None) -> None:
        self.address, self._login, self._tls = address, login, tls

    @classmethod
    def of(cls, broker: Broker, login: tuple[str, str] | None = None) -> "Management":
        return cls(broker.http, login or broker.login or ("guest", "guest"),
                   broker.authority.context() if broker.authority else None)

    def send(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> Answer:
        """`path` is below /api. A body that is not bytes is sent as JSON."""
        connection = (http.client.HTTPSConnection(self.address, timeout=120, context=self._tls)
                      if self._tls else http.client.HTTPConnection(self.address, timeout=120))
        sent = {"Content-Type": "application/json", **(headers or {})}
        if self._login:
            sent["Authorization"] = "Basic " + base64.b64encode(":".join(self._login).encode()).decode()
        try:
            connection.request(method, "/api/" + path,
                               body if body is None or isinstance(body, bytes) else json.dumps(body), sent)
            response = connection.getresponse()
            return Answer(response.status, response.headers, response.read())
        finally:
            connection.close()

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """The JSON of an answer, which must be a success."""
        answer = self.send(method, path, body)
        assert answer.status < 300, f"{method} {path}: {answer.status} {answer.body[:500]!r}"
        return answer.json if answer.body else None

    def get(self, path: str) -> Any:
        return self.call("GET", path)


_MESSAGE = {"properties": {"headers": {"a": 1}, "delivery_mode": 2, "expiration": "500000", "priority": 1},
            "routing_key": "order.new", "payload": "hi", "payload_encoding": "string"}
_GET = {"count": 2, "ackmode": "ack_requeue_true", "encoding": "auto"}
_JOBS = {"durable": True, "arguments": {"x-message-ttl": 600000}}
_POLICY = {"pattern": "^job", "definition": {"max-length": 1000}, "priority": 2, "apply-to": "queues"}
_RIGHTS = {"configure": "^jobs$", "write": ".*", "read": "^job.*"}
_BINDINGS = "bindings/talk/e/orders/q/jobs"
_ABSENT = {"error": "Object Not Found", "reason": "Not Found"}
_NOT_FOUND, _BAD, _REFUSED = {"error": "not_found"}, {"error": "bad_request"}, {"error": "not_authorised"}

# The method, the path, the body, the status, and what the answer's JSON must contain.
CONVERSATION: list[tuple[str, str, Any, int, Any]] = [
    ("GET", "nothing", None, 404, _ABSENT),
    ("POST", "overview", {}, 405, None),
    ("PUT", "vhosts/talk", {"description": "A test"}, 201, None),
    ("GET", "vhosts/talk", None, 200, {"name": "talk", "description": "A test", "tracing": False}),
    ("PUT", "vhosts/talk", {"description": "A test"}, 204, None),
    ("GET", "vhosts/none", None, 404, _ABSENT),
    ("DELETE", "vhosts/none", None, 404, _ABSENT),
    ("PUT", "queues/talk/jobs", _JOBS, 201, None),
    ("PUT", "queues/talk/jobs", _JOBS, 204, None),
    ("PUT", "queues/talk/jobs", {"durable": True}, 400, _BAD),
    ("PUT", "queues/talk/a%2Fb%20%C3%A9+", None, 201, None),
    ("GET", "queues/talk/a%2Fb%20%C3%A9+", None, 200, {"name": "a/b é+", "vhost": "talk", "durable": False}),
    ("PUT", "queues/talk/text", {"durable": "true"}, 201, None),
    ("PUT", "queues/talk/bad", {"durable": "x"}, 400, _BAD),
    ("PUT", "queues/talk/bad", b"{", 400, _BAD),
    ("PUT", "queues/talk/bad", {"arguments": {"x-message-ttl": "x"}}, 400, _BAD),
    ("PUT", "queues/talk/amq.x", {}, 401, _REFUSED),
    ("PUT", "queues/none/x", {}, 404, _NOT_FOUND),
    ("GET", "queues/none", None, 404, _ABSENT),
    ("GET", "queues/talk/?columns=name&sort=name&sort_reverse=true", None, 200,
     [{"name": "text"}, {"name": "jobs"}, {"name": "a/b é+"}]),
    ("GET", "queues/talk?page=2&page_size=2&columns=name", None, 200,
     {"filtered_count": 3, "item_count": 1, "items": [{"name": "text"}], "page": 2, "page_count": 2, "page_size": 2,
      "total_count": 3}),
    ("GET", "queues/talk?page=1&use_regex=true&pagination=false&name=%5EJO&page_size=100", None, 200,
     {"filtered_count": 1, "items": [{"name": "jobs"}], "total_count": 3}),
    ("GET", "queues/talk?page=1&name=j.b", None, 200, {"items": [], "page_count": 0}),
    ("GET", "queues/talk?page=1&name=(&use_regex=true", None, 400, _BAD),
    ("GET", "queues/talk?page=9", None, 400, {"error": "page_out_of_range"}),
    ("GET", "queues/talk?page=1&page_size=501", None, 400, {"error": "invalid_pagination_parameters"}),
    ("PUT", "exchanges/talk/orders", {"type": "topic", "durable": True}, 201, None),
    ("PUT", "exchanges/talk/orders", {"type": "topic", "durable": True}, 204, None),
    ("PUT", "exchanges/talk/orders", {"type": "fanout", "durable": True}, 400, _BAD),
    ("PUT", "exchanges/talk/bad", {"type": "none"}, 400, _BAD),
    ("PUT", "exchanges/talk/amq.x", {"type": "direct"}, 401, _REFUSED),
    ("PUT", "exchanges/talk/inner", {"type": "fanout", "internal": True}, 201, None),
    ("GET", "exchanges/talk/order", None, 404, _ABSENT),
    ("GET", "exchanges/talk/amq.default", None, 200, {"name": "", "type": "direct", "durable": True}),
    ("DELETE", "exchanges/talk/none", None, 404, _ABSENT),
    ("DELETE", "exchanges/talk/amq.direct", None, 401, _REFUSED),
    ("POST", _BINDINGS, {"routing_key": "order.*"}, 201, None),
    ("POST", _BINDINGS, {"routing_key": "a.#/ b~_%"}, 201, None),
    ("POST", _BINDINGS, {}, 201, None),
    ("POST", "bindings/talk/e/orders/e/inner", {"routing_key": "x"}, 201, None),
    ("POST", "bindings/talk/e/none/q/jobs", {}, 404, _NOT_FOUND),
    ("POST", "bindings/talk/e/orders/q/none", {}, 404, _NOT_FOUND),
    ("POST", "bindings/talk/e/amq.default/q/jobs", {}, 401, _REFUSED),
    ("GET", _BINDINGS + "/a.%2523%252F%2Bb%257E_%2525", None, 200, {"properties_key": "a.%23%2F+b%7E_%25"}),
    ("DELETE", _BINDINGS + "/a.%2523%252F%2Bb%257E_%2525", None, 204, None),
    ("DELETE", _BINDINGS + "/~", None, 204, None),
    ("DELETE", _BINDINGS + "/~", None, 404, _ABSENT),
    ("GET", "queues/talk/jobs/bindings", None, 200,
     [{"source": "", "routing_key": "jobs"}, {"source": "orders", "properties_key": "order.%2A"}]),
    ("GET", "exchanges/talk/inner/bindings/destination", None, 200,
     [{"source": "orders", "destination_type": "exchange", "arguments": {}}]),
    ("POST", "exchanges/talk/orders/publish", _MESSAGE, 200, {"routed": True}),
    ("POST", "exchanges/talk/orders/publish", _MESSAGE | {"routing_key": "z"}, 200, {"routed": False}),
    ("POST", "exchanges/talk/amq.default/publish", _MESSAGE, 200, {"routed": False}),
    ("POST", "exchanges/talk/amq.default/publish",
     _MESSAGE | {"routing_key": "jobs", "payload": "/w==", "payload_encoding": "base64"}, 200, {"routed": True}),
    ("POST", "exchanges/talk/none/publish", _MESSAGE, 404, _NOT_FOUND),
    ("POST", "exchanges/talk/inner/publish", _MESSAGE, 400, _BAD),
    ("POST", "exchanges/talk/orders/publish", {}, 400, _BAD),
    ("POST", "queues/talk/jobs/get", _GET, 200,
     [{"payload": "hi", "payload_bytes": 2, "exchange": "orders", "routing_key": "order.new", "message_count": 1,
       "redelivered": False, "properties": _MESSAGE["properties"]},
      {"payload": "/w==", "payload_encoding": "base64", "exchange": "", "message_count": 0}]),
    ("POST", "queues/talk/jobs/get",
     {"count": "1", "ackmode": "ack_requeue_false", "encoding": "base64", "truncate": 1}, 200,
     [{"payload": "aA==", "payload_bytes": 2}]),
    ("POST", "queues/talk/none/get", _GET, 404, _NOT_FOUND),
    ("DELETE", "queues/talk/jobs?if-empty=true", None, 400, _BAD),
    ("DELETE", "queues/talk/jobs/contents", None, 204, None),
    ("POST", "queues/talk/jobs/get", _GET, 200, []),
    ("PUT", "policies/talk/cap", _POLICY, 201, None),
    ("PUT", "policies/talk/cap", _POLICY, 204, None),
    ("PUT", "policies/talk/bad", _POLICY | {"definition": {"unknown": 1}}, 400, _BAD),
    ("PUT", "policies/talk/bad", {}, 400, _BAD),
    ("GET", "policies/talk", None, 200, [_POLICY | {"name": "cap", "vhost": "talk"}]),
    ("DELETE", "policies/talk/cap", None, 204, None),
    ("DELETE", "policies/talk/cap", None, 404, _ABSENT),
    ("PUT", "users/talker", {"password": "secret", "tags": "management"}, 201, None),
    ("PUT", "users/talker", {"password": "another", "tags": ["management"]}, 204, None),
    ("PUT", "users/bad", {"password": "secret"}, 400, _BAD),
    ("GET", "permissions/talk/talker", None, 404, _ABSENT),
    ("PUT", "permissions/talk/talker", _RIGHTS | {"read": ".*"}, 201, None),
    ("PUT", "permissions/talk/talker", _RIGHTS, 204, None),
    ("PUT", "permissions/talk/talker", _RIGHTS | {"read": "("}, 400, _BAD),
    ("PUT", "permissions/talk/none", _RIGHTS, 400, {"reason": "vhost_or_user_not_found"}),
    ("GET", "users/talker/permissions", None, 200, [_RIGHTS | {"user": "talker", "vhost": "talk"}]),
    ("DELETE", "permissions/talk/talker", None, 204, None),
    ("DELETE", "permissions/talk/talker", None, 404, _ABSENT),
    ("DELETE", "users/talker", None, 204, None),
    ("DELETE", "users/talker", None, 404, _ABSENT),
    ("GET", "vhost-limits/talk", None, 200, []),
    ("GET", "operator-policies/talk", None, 200, []),
    ("GET", "parameters/shovel/talk/x", None, 404, _ABSENT),
    ("GET", "aliveness-test/talk", None, 200, {"status": "ok"}),
    ("GET", "health/checks/alarms", None, 200, {"status": "ok"}),
    ("POST", "definitions/talk", {"queues": [{"name": "imported"}]}, 204, None),
    ("GET", "queues/talk/imported", None, 200, {"durable": True}),
    ("POST", "definitions", b"x", 400, _BAD),
    ("DELETE", "queues/talk/jobs", None, 204, None),
    ("DELETE", "queues/talk/jobs", None, 404, _ABSENT),
    ("DELETE", "exchanges/talk/orders", None, 204, None),
    ("DELETE", "vhosts/talk", None, 204, None),
]


def hashed(password: str, bits: int = 256, salt: bytes = b"salt") -> dict[str, str]:
    """The members with which RabbitMQ stores a password."""
    digest = hashlib.new(f"sha{bits}", salt + password.encode()).digest()
    return {"password_hash": base64.b64encode(salt + digest).decode(),
            "hashing_algorithm": f"rabbit_password_hashing_sha{bits}"}


_ODD = {"configure": "^$", "write": "^(a|b)$", "read": r"^app\.(?!secret)"}
_KEYS = {"exchange": "amq.topic", "write": r"^{username}\.", "read": ""}
_WHOSE, _OK = {"user": "tool", "vhost": "tools"}, {"status": "ok"}

# What Terraform's provider, the topology operator and load balancers ask about users, rights, limits and health.
ACCESS_CONVERSATION: list[tuple[str, str, Any, int, Any]] = [
    ("PUT", "vhosts/tools", {"description": "", "tags": None, "tracing": False}, 201, None),
    ("PUT", "users/tool", {"name": "tool", "tags": "policymaker,own"} | hashed("secret", 512), 201, None),
    ("GET", "users/tool", None, 200, {"name": "tool", "tags": ["policymaker", "own"], "limits": {}}),
    ("PUT", "users/tool", {"password": "secret", "tags": ["monitoring"]}, 204, None),
    ("GET", "users/tool", None, 200, {"tags": ["monitoring"]}),
    ("PUT", "permissions/tools/tool", _ODD, 201, None),
    ("GET", "permissions/tools/tool", None, 200, _ODD | _WHOSE),
    ("PUT", "permissions/tools/tool", dict.fromkeys(_ODD, ""), 204, None),
    ("GET", "users/tool/permissions", None, 200, [dict.fromkeys(_ODD, "") | _WHOSE]),
    ("GET", "topic-permissions/tools/tool", None, 404, _ABSENT),
    ("PUT", "topic-permissions/tools/tool", _KEYS, 201, None),
    ("PUT", "topic-permissions/tools/tool", _KEYS | {"exchange": "other"}, 204, None),
    ("PUT", "topic-permissions/tools/none", _KEYS, 400, {"reason": "vhost_or_user_not_found"}),
    ("DELETE", "topic-permissions/tools/tool/other", None, 204, None),
    ("GET", "topic-permissions/tools/tool", None, 200, [_KEYS | _WHOSE]),
    ("GET", "vhosts/tools/topic-permissions", None, 200, [_KEYS | _WHOSE]),
    ("DELETE", "topic-permissions/tools/tool", None, 204, None),
    ("DELETE", "topic-permissions/tools/tool", None, 404, _ABSENT),
    ("PUT", "vhost-limits/tools/max-queues", {"value": 5}, 204, None),
    ("PUT", "vhost-limits/tools/max-connections", {"value": -1}, 204, None),
    ("PUT", "vhost-limits/tools/other", {"value": 1}, 400, _BAD),
    ("PUT", "vhost-limits/none/max-queues", {"value": 1}, 404, None),
    ("GET", "vhost-limits/tools", None, 200, [{"vhost": "tools", "value": {"max-queues": 5, "max-connections": -1}}]),
    ("DELETE", "vhost-limits/tools/max-queues", None, 204, None),
    ("DELETE", "vhost-limits/tools/max-connections", None, 204, None),
    ("DELETE", "vhost-limits/tools/max-connections", None, 204, None),
    ("GET", "vhost-limits/tools", None, 200, []),
    ("PUT", "user-limits/tool/max-channels", {"value": 3}, 204, None),
    ("GET", "user-limits/tool", None, 200, [{"user": "tool", "value": {"max-channels": 3}}]),
    ("GET", "users/tool", None, 200, {"limits": {"max-channels": 3}}),
    ("DELETE", "user-limits/tool/max-channels", None, 204, None),
    ("GET", "user-limits/tool", None, 200, []),
    ("GET", "user-limits/none", None, 404, _ABSENT),
    *(("GET", f"health/checks/{check}", None, 200, _OK) for check in (
        "is-in-service", "ready-to-serve-clients", "below-node-connection-limit", "node-is-quorum-critical",
        "certificate-expiration/1/days", "protocol-listener/amqp091,http", "metadata-store/initialized",
        "quorum-queues-without-elected-leaders/all-vhosts", "quorum-queues-without-elected-leaders/vhost/tools")),
    ("GET", "health/checks/protocol-listener/mqtt", None, 503, {"status": "failed", "missing": ["mqtt"]}),
    ("GET", "health/checks/port-listener/1", None, 503, {"status": "failed", "missing": 1}),
    ("GET", "health/checks/certificate-expiration/1/hours", None, 400, _BAD),
    ("POST", "users/bulk-delete", {"users": ["tool"]}, 204, None),
    ("GET", "users/tool", None, 404, _ABSENT),
    ("DELETE", "vhosts/tools", None, 204, None),
]


def _contains(found: Any, wanted: Any) -> bool:
    if isinstance(wanted, dict):
        return isinstance(found, dict) and all(key in found and _contains(found[key], wanted[key]) for key in wanted)
    if isinstance(wanted, list):
        return isinstance(found, list) and len(found) == len(wanted) and all(map(_contains, found, wanted))
    return bool(found == wanted)


def unexpected_answers(api: Management, conversation: list[tuple[str, str, Any, int, Any]] = CONVERSATION) -> list[str]:
    """Holds the conversation, and describes each answer that differs."""
    unexpected = []
    for method, path, body, status, content in conversation:
        answer = api.send(method, path, body)
        if answer.status != status or (content is not None and not _contains(answer.json, content)):
            unexpected.append(f"{method} {path} {body}: {answer.status} {answer.body[:600]!r}")
    return unexpected
