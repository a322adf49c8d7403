"""Requests to the console's API as its page sends them."""
import base64
import http.client
import json

from varve_harness import wait_for


def encode(data):
    return base64.b64encode(data if isinstance(data, bytes) else data.encode()).decode()


def reason_of(error):
    return error["details"][0]["reason"]


class Api:
    """The HTTP port of one broker. `tls` is an ssl.SSLContext."""

    def __init__(self, broker, user=None, password=None, tls=None):
        self.address = broker.http
        self.tls = tls
        self.login = {"Authorization": "Basic " + encode(f"{user}:{password}")} if user else {}

    def send(self, method, path, body=None, headers=None):
        """Returns the connection, from which the response is yet to be read."""
        connection = (http.client.HTTPSConnection(self.address, timeout=60, context=self.tls) if self.tls
                      else http.client.HTTPConnection(self.address, timeout=60))
        connection.request(method, path, body, {"Content-Type": "application/json", **self.login, **(headers or {})})
        return connection

    def request(self, method, path, body=None, headers=None):
        """Returns the status, the headers and the body."""
        with self.send(method, path, body, headers).getresponse() as response:
            return response.status, response.headers, response.read()

    def post(self, path, body=None, headers=None):
        """Returns the status and the JSON of the answer."""
        text = body if isinstance(body, bytes) else json.dumps(body or {})
        status, _, answer = self.request("POST", f"/console/api/{path}", text, headers)
        return status, json.loads(answer)

    def attempt(self, method, request=None, node=0, headers=None):
        return self.post(f"call?method=varve.v1.{method}&node={node}&timeout_ms=50000", request, headers)

    def call(self, method, request=None, node=0):
        status, answer = self.attempt(method, request, node)
        assert status == 200, (method, status, answer)
        return answer

    def leaders(self, topic):
        """The leading node of each partition, once all have one."""
        def ask():
            status, answer = self.attempt("TopicService/GetTopic", {"name": topic})
            nodes = [partition["leaderNode"] for partition in answer["topic"]["partitions"]] if status == 200 else [0]
            return all(nodes) and nodes
        return wait_for(ask, f"the leaders of {topic}")

    def topics(self):
        return [topic["name"] for topic in self.call("TopicService/ListTopics")["topics"]]
