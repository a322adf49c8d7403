"""A small S3 server on loopback. It checks each signature with botocore, and fails on command."""
import base64
import dataclasses
import hashlib
import http.server
import re
import ssl
import sys
import threading
import time
import urllib.parse
from typing import Any
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from .certificates import Pair
from .ports import HOST

KEY_ID, SECRET = "test-key", "test/secret+key"
KEY_VARIABLES = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}
WEB_TOKEN, ROLE = "a.web+token", "arn:aws:iam::1:role/varve"


@dataclasses.dataclass
class Answer:
    """Status 0 closes the connection without an answer, and `cut` closes it before the body's last byte."""
    status: int = 200
    body: bytes = b""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)
    cut: bool = False
    stall: bool = False


def refusal(status: int, code: str, more: str = "", **headers: str) -> Answer:
    return Answer(status, f"<Error><Code>{code}</Code><Message>Refused.</Message>{more}</Error>".encode(),
                  {name.replace("_", "-"): value for name, value in headers.items()})


@dataclasses.dataclass
class Request:
    method: str
    target: str
    headers: dict[str, str]
    body: bytes
    port: int  # the client's


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "S3Server"

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        headers = {name.lower(): value for name, value in self.headers.items()}
        answer = self.server.answer(Request(self.command, self.path, headers, body, self.client_address[1]))
        self.close_connection = answer.cut or not answer.status
        if answer.stall:
            self.server.closing.wait()
        if not answer.status:
            return
        self.send_response_only(answer.status)
        date = self.date_time_string(time.time() + self.server.clock_offset)
        for name, value in {"Date": date, "Content-Length": str(len(answer.body)), **answer.headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(answer.body[:-1] if answer.cut else answer.body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def log_message(self, format: str, *arguments: Any) -> None:
        pass


class S3Server(http.server.ThreadingHTTPServer):
    """Has the one bucket "bucket". It gives the answers in `script` first, one for each request."""
    request_queue_size = 64

    def __init__(self, certificate: Pair | None = None) -> None:
        super().__init__((HOST, 0), _Handler)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate.cert, certificate.key)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.endpoint = f"{'https' if certificate else 'http'}://{HOST}:{self.server_port}"
        self.objects: dict[str, bytes] = {}
        self.requests: list[Request] = []
        self.script: list[Answer] = []
        self.keys: dict[str, tuple[str, str | None]] = {KEY_ID: (SECRET, None)}
        self.region, self.clock_offset, self.page_size = "us-east-1", 0, 1000
        self.closing = threading.Event()
        self._lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def server_bind(self) -> None:
        """The base class would look up the machine's name."""
        self.socket.bind((HOST, 0))
        self.server_port = self.socket.getsockname()[1]

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A broker that is killed resets its connections."""
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)

    def __exit__(self, *details: object) -> None:
        self.closing.set()
        self.shutdown()
        self.server_close()

    def answer(self, request: Request) -> Answer:
        with self._lock:
            self.requests.append(dataclasses.replace(request, body=b""))
            if self.script:
                return self.script.pop(0)
            if request.method == "POST":
                return self._assume_role(dict(urllib.parse.parse_qsl(request.body.decode())))
            return self._check_signature(request) or self._route(request)

    def _assume_role(self, form: dict[str, str]) -> Answer:
        given = (form["Action"], form["WebIdentityToken"], form["RoleArn"])
        if given != ("AssumeRoleWithWebIdentity", WEB_TOKEN, ROLE):
            return Answer(400, b"<ErrorResponse><Error><Code>InvalidIdentityToken</Code></Error></ErrorResponse>")
        self.keys["role-key"] = ("role-secret", "role-token")
        return Answer(body=b"<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>"
                           b"<AccessKeyId>role-key</AccessKeyId><SecretAccessKey>role-secret</SecretAccessKey>"
                           b"<SessionToken>role-token</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>"
                           b"</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>")

    def _check_signature(self, request: Request) -> Answer | None:
        headers = request.headers
        given = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(.*?)/\d{8}/(.*?)/s3/aws4_request, "
                             r"SignedHeaders=(.*), Signature=(.*)", headers.get("authorization", ""))
        if not given or not {"host", *(n for n in headers if n.startswith("x-amz-"))} <= set(given[3].split(";")):
            return refusal(403, "AccessDenied")
        if given[2] != self.region:
            return refusal(400, "AuthorizationHeaderMalformed", f"<Region>{self.region}</Region>")
        if given[1] not in self.keys:
            return refusal(403, "InvalidAccessKeyId")
        if abs(self.clock_offset) > 900:
            return refusal(403, "RequestTimeTooSkewed")
        secret, token = self.keys[given[1]]
        if headers.get("x-amz-security-token") != token:
            return refusal(400, "InvalidToken")
        # S3 decodes the path and the query, and signs its own encoding of them.
        target = urllib.parse.urlsplit(request.target)
        path = urllib.parse.quote(urllib.parse.unquote(target.path))
        signed = AWSRequest(request.method, f"http://{headers['host']}{path}",
                            {name: headers[name] for name in given[3].split(";")},
                            params=dict(urllib.parse.parse_qsl(target.query, keep_blank_values=True)))
        signed.context["timestamp"] = headers["x-amz-date"]
        signer = S3SigV4Auth(Credentials(given[1], secret), "s3", self.region)
        if signer.signature(signer.string_to_sign(signed, signer.canonical_request(signed)), signed) != given[4]:
            return refusal(403, "SignatureDoesNotMatch")
        if headers["x-amz-content-sha256"] != hashlib.sha256(request.body).hexdigest():
            return refusal(400, "XAmzContentSHA256Mismatch")
        return None

    def _route(self, request: Request) -> Answer:
        target = urllib.parse.urlsplit(request.target)
        virtual = re.match(r"(.*)\.localhost:", request.headers["host"])
        bucket, _, key = ((virtual[1] + "/" if virtual else "") + urllib.parse.unquote(target.path)[1:]).partition("/")
        if bucket != "bucket":
            return refusal(404, "NoSuchBucket")
        if not key:
            return self._list(dict(urllib.parse.parse_qsl(target.query)))
        if request.method == "PUT":
            digest = hashlib.md5(request.body)
            if request.headers["content-md5"] != base64.b64encode(digest.digest()).decode():
                return refusal(400, "BadDigest")
            self.objects[key] = request.body
            return Answer(headers={"ETag": f'"{digest.hexdigest()}"'})
        if request.method == "DELETE":
            self.objects.pop(key, None)
            return Answer(204)
        if key not in self.objects:
            return refusal(404, "NoSuchKey")
        whole = self.objects[key]
        if "range" not in request.headers:
            return Answer(body=whole)
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        if first >= len(whole):
            return refusal(416, "InvalidRange")
        last = min(last, len(whole) - 1)
        return Answer(206, whole[first:last + 1], {"Content-Range": f"bytes {first}-{last}/{len(whole)}"})

    def _list(self, query: dict[str, str]) -> Answer:
        assert query["list-type"] == "2"
        after = base64.b64decode(query.get("continuation-token", "")).decode() or query.get("start-after", "")
        keys = sorted(key for key in self.objects if key.startswith(query.get("prefix", "")) and key > after)
        page = keys[:min(int(query["max-keys"]), self.page_size)]
        text = "".join(f"<Contents><Key>{escape(key)}</Key><Size>{len(self.objects[key])}</Size></Contents>"
                       for key in page)
        if len(keys) > len(page):
            token = base64.b64encode(page[-1].encode()).decode()
            text += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{token}</NextContinuationToken>"
        return Answer(body=f"<ListBucketResult>{text}</ListBucketResult>".encode())
