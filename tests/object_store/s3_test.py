"""The S3 store against the server of varve_harness.s3_server."""
import json
import pathlib
import resource
import shutil
import subprocess
import time
from collections.abc import Iterator

import pytest
from store_programs import check_conformance, probe

from varve_harness import Authority, reserved_address
from varve_harness.s3_server import KEY_ID, KEY_VARIABLES, ROLE, SECRET, WEB_TOKEN, Answer, S3Server, refusal

PROFILE = f"aws_access_key_id = {KEY_ID}\nAWS_Secret_Access_Key={SECRET}  # a comment\n"
SLOW_HTTP_2_SERVER = """
const [cert, key, host, port] = process.argv.slice(1), read = require('fs').readFileSync;
require('http2').createSecureServer({cert: read(cert), key: read(key)}, (request, response) => {
  request.on('end', () => response.writeHead(200, {etag: 'x'}).end());
  setTimeout(() => request.resume(), 2000);
}).listen(+port, host, () => console.log('listening'));
"""
ROLE_KEY = Answer(body=json.dumps({"AccessKeyId": "role-key", "SecretAccessKey": "role-secret", "Token": "role-token",
                                   "Expiration": "2999-01-01T00:00:00Z"}).encode())


@pytest.fixture
def s3() -> Iterator[S3Server]:
    with S3Server() as server:
        server.objects["prefix/key"] = b"01234"
        yield server


def test_conforms_and_keeps_its_connections(s3: S3Server) -> None:
    s3.page_size = 3
    check_conformance(s3.endpoint)
    assert len({request.port for request in s3.requests}) < len(s3.requests) / 2


def test_addresses_the_bucket_by_path_or_host(s3: S3Server) -> None:
    assert probe("", "get", variables={**KEY_VARIABLES, "AWS_ENDPOINT_URL_S3": s3.endpoint + "/"}) == "123 of 5"
    # libcurl itself resolves every name below localhost to loopback.
    assert probe(f"http://localhost:{s3.server_port}", "list", addressing="virtual") == "key "
    assert [request.target.split("?")[0] for request in s3.requests] == ["/bucket/prefix/key", "/"]


def test_asks_for_encryption(s3: S3Server) -> None:
    assert probe(s3.endpoint, "put", encryption="s3") == ""
    assert probe(s3.endpoint, "put", encryption="kms", kms_key="a/b") == ""
    assert [request.headers["x-amz-server-side-encryption"] for request in s3.requests] == ["AES256", "aws:kms"]
    assert s3.requests[1].headers["x-amz-server-side-encryption-aws-kms-key-id"] == "a/b"


def test_verifies_the_certificate(tmp_path: pathlib.Path) -> None:
    authority, other = Authority(tmp_path, "ca"), Authority(tmp_path, "other")
    with S3Server(authority.broker()) as server:
        assert probe(server.endpoint, "put", ca=authority.cert) == ""
        assert probe(server.endpoint, "put", variables={**KEY_VARIABLES, "AWS_CA_BUNDLE": str(authority.cert)}) == ""
        assert probe(server.endpoint, "put", ca=other.cert).startswith("certificate: ")


@pytest.mark.parametrize(("call", "result"), [("put", ""), ("get", "123 of 5"), ("list", "key "), ("delete", "")])
def test_retries_passing_faults(s3: S3Server, call: str, result: str) -> None:
    s3.script = [refusal(503, "SlowDown"), Answer(0), Answer(body=b"abc", cut=True), refusal(500, "InternalError")]
    assert probe(s3.endpoint, call) == result
    assert not s3.script
    assert s3.objects.get("prefix/key") == {"put": b"x" * (2 << 20), "delete": None}.get(call, b"01234")


def test_retries_a_stalled_request(s3: S3Server) -> None:
    s3.script = [Answer(0, stall=True)]
    assert probe(s3.endpoint, "get", timeout="1s") == "123 of 5"


def test_gives_up_in_time(s3: S3Server) -> None:
    assert probe("http://" + reserved_address(), "get", timeout="1s").startswith("unreachable: GET of s3://bucket/")
    s3.script = [refusal(429, "", retry_after="3600")]
    assert probe(s3.endpoint, "get").startswith("throttled: ")
    assert len(s3.requests) == 1


def test_retries_for_the_whole_timeout(s3: S3Server) -> None:
    """The doubled pause must be shortened, and not end the attempts early."""
    s3.script = [refusal(503, "SlowDown")] * 20
    started = time.monotonic()
    assert probe(s3.endpoint, "get", timeout="2s").startswith("throttled: ")
    assert time.monotonic() - started >= 2


def test_retries_when_kms_throttles(s3: S3Server) -> None:
    s3.script = [refusal(400, "KMS.ThrottlingException")]
    assert probe(s3.endpoint, "get") == "123 of 5"


def test_lists_past_pages_without_an_object_of_its_own(s3: S3Server) -> None:
    s3.objects.update({"prefix/ a": b"", "prefix/<b>/": b"", "prefixed": b""})
    s3.page_size = 1
    assert probe(s3.endpoint, "list", "") == "key "


@pytest.mark.parametrize(("call", "answer"), [
    ("get", Answer(404, b"<html>Not Found</html>")),
    ("get", Answer(206, b"012", {"Content-Range": "bytes 0-2/5"})),
    ("get", Answer(206, b"12", {"Content-Range": "bytes 1-2/5"})),
    ("put", Answer(200, b"Welcome")),
    ("list", Answer(200, b"<html/>")),
    ("list", Answer(200, b"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"))])
def test_a_strange_answer_is_neither_a_success_nor_a_missing_object(s3: S3Server, call: str, answer: Answer) -> None:
    s3.script = [answer]
    assert probe(s3.endpoint, call).startswith("refused: ")


def test_reads_from_a_server_that_ignores_ranges(s3: S3Server) -> None:
    s3.script = [Answer(200, b"abcde")]
    assert probe(s3.endpoint, "get") == "bcd of 5"


def test_names_what_is_wrong(s3: S3Server) -> None:
    def check(fault: str, phrase: str, text: str) -> None:
        assert text.startswith(fault + ": ") and phrase in text and SECRET not in text, text

    check("missing", "object none does not exist", probe(s3.endpoint, "get", "none"))
    check("bucket", 'the bucket "other" does not exist', probe(s3.endpoint, "get", url="s3://other"))
    check("region", "set object_store.region to us-east-1", probe(s3.endpoint, "put", region="eu-west-1"))
    check("credentials", 'key "k" from the variable AWS_ACCESS_KEY_ID is unknown',
          probe(s3.endpoint, "get", variables={**KEY_VARIABLES, "AWS_ACCESS_KEY_ID": "k"}))
    check("credentials", "the secret of",
          probe(s3.endpoint, "get", variables={**KEY_VARIABLES, "AWS_SECRET_ACCESS_KEY": "s"}))
    check("credentials", "has no credentials", probe(s3.endpoint, "get", variables={}))
    s3.script = [refusal(301, "PermanentRedirect", x_amz_bucket_region="eu-north-1"), refusal(403, "AccessDenied")]
    check("region", "to eu-north-1", probe(s3.endpoint, "get"))
    check("access", "s3:ListBucket", probe(s3.endpoint, "get"))
    s3.script = [refusal(403, "InvalidObjectState"), refusal(400, "KMS.DisabledException")]
    check("frozen", "archive storage class", probe(s3.endpoint, "get"))
    check("refused", "object_store.kms_key", probe(s3.endpoint, "get"))
    s3.clock_offset = 3600
    check("clock", " s behind the store's", probe(s3.endpoint, "get"))


@pytest.mark.parametrize(("start", "line_end"), [("", "\n"), ("\ufeff", "\r\n")])
def test_reads_profiles(s3: S3Server, tmp_path: pathlib.Path, start: str, line_end: str) -> None:
    (tmp_path / ".aws").mkdir()
    credentials = tmp_path / ".aws/credentials"
    credentials.write_text(f"{start}[backup]\n{PROFILE}\n; old\n[default]\naws_access_key_id=k\n", newline=line_end)
    (tmp_path / ".aws/config").write_text(f"{start}[profile backup]\nregion = eu-west-1\n", newline=line_end)
    s3.region = "eu-west-1"
    assert probe(s3.endpoint, "get", variables={"HOME": str(tmp_path), "AWS_PROFILE": "backup"}) == "123 of 5"
    assert "needs both" in probe(s3.endpoint, "get", variables={"AWS_SHARED_CREDENTIALS_FILE": str(credentials)})
    overruled = {"AWS_PROFILE": "backup", "AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": "k"}
    assert probe(s3.endpoint, "get", variables=overruled, credentials_file=credentials) == "123 of 5"


def test_a_missing_credentials_file_is_not_replaced_by_another_key(s3: S3Server, tmp_path: pathlib.Path) -> None:
    (tmp_path / "config").write_text(f"[default]\n{PROFILE}")
    variables = {"AWS_CONFIG_FILE": str(tmp_path / "config")}
    assert probe(s3.endpoint, "get", variables=variables) == "123 of 5"
    assert '/typo" is missing' in probe(s3.endpoint, "get", variables=variables, credentials_file=tmp_path / "typo")


def test_exchanges_a_web_identity_token(s3: S3Server, tmp_path: pathlib.Path) -> None:
    token = tmp_path / "token"
    variables = {"AWS_WEB_IDENTITY_TOKEN_FILE": str(token), "AWS_ROLE_ARN": ROLE, "AWS_ENDPOINT_URL_STS": s3.endpoint}
    token.write_text(WEB_TOKEN + "\r\n")
    assert probe(s3.endpoint, "get", variables=variables) == "123 of 5"
    assert s3.requests[-1].headers["x-amz-security-token"] == "role-token"
    token.write_text("stale")
    text = probe(s3.endpoint, "get", variables=variables)
    assert text.startswith("credentials: ") and "InvalidIdentityToken" in text and "stale" not in text


@pytest.fixture
def agent(s3: S3Server) -> Iterator[S3Server]:
    """A second server, whose script plays a role service."""
    s3.keys = {"role-key": ("role-secret", "role-token")}
    with S3Server() as server:
        yield server


def instance_variables(agent: S3Server) -> dict[str, str]:
    return {"AWS_EC2_METADATA_SERVICE_ENDPOINT": agent.endpoint, "AWS_EC2_METADATA_DISABLED": "false"}


def test_takes_the_role_of_an_instance(s3: S3Server, agent: S3Server) -> None:
    agent.script = [Answer(503), Answer(body=b"session"), Answer(body=b"varve\n"), ROLE_KEY]
    assert probe(s3.endpoint, "get", variables=instance_variables(agent)) == "123 of 5"
    opening, *reads = agent.requests[1:]
    assert (opening.method, opening.target) == ("PUT", "/latest/api/token")
    assert 0 < int(opening.headers["x-aws-ec2-metadata-token-ttl-seconds"]) <= 21600
    assert [(each.target, each.headers["x-aws-ec2-metadata-token"]) for each in reads] == [
        ("/latest/meta-data/iam/security-credentials/" + role, "session") for role in ("", "varve")]


@pytest.mark.parametrize(("script", "cause"), [
    ([Answer(403)], "turned off"), ([Answer(body=b"session"), Answer(404)], "has no role"),
    ([Answer(body=b"session"), Answer(body=b"varve"), Answer(body=b'{"Code": "AssumeRoleUnauthorizedAccess"}')],
     "AssumeRoleUnauthorizedAccess")])
def test_says_why_an_instance_has_no_key(s3: S3Server, agent: S3Server, script: list[Answer], cause: str) -> None:
    agent.script = script * 2
    text = probe(s3.endpoint, "get", variables=instance_variables(agent))
    assert text.startswith("credentials: ") and cause in text, text


def test_retries_a_metadata_service_that_has_never_answered(s3: S3Server, agent: S3Server) -> None:
    agent.script = [*[Answer(0)] * 3, Answer(body=b"session"), Answer(body=b"varve"), ROLE_KEY]
    assert probe(s3.endpoint, "get", variables=instance_variables(agent)) == "123 of 5"
    agent.script = [Answer(0)] * 50
    text = probe(s3.endpoint, "get", variables=instance_variables(agent), timeout="1s")
    assert text.startswith("unreachable: ") and "hop limit" in text, text


def test_takes_the_role_of_a_container(s3: S3Server, agent: S3Server, tmp_path: pathlib.Path) -> None:
    (tmp_path / "token").write_text("\ufeffpod-token\r\n")
    variables = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": agent.endpoint + "/v2/credentials/task-id",
                 "AWS_CONTAINER_AUTHORIZATION_TOKEN": "Basic fixed"}
    with_file = {**variables, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(tmp_path / "token")}
    agent.script = [ROLE_KEY, Answer(0), ROLE_KEY, *[Answer(400, b'{"message": "bad: pod-token"}')] * 2]
    for given in (variables, with_file):
        assert probe(s3.endpoint, "get", variables=given) == "123 of 5"
    assert [each.headers["authorization"] for each in agent.requests] == ["Basic fixed", "pod-token", "pod-token"]
    assert "bad: [hidden]" in probe(s3.endpoint, "get", variables=with_file)
    agent.script = [Answer(0)] * 50
    text = probe(s3.endpoint, "get", variables=variables, timeout="1s")
    assert text.startswith("unreachable: ") and "task-id" not in text, text


def denial(message: str, code: str = "AccessDenied") -> Answer:
    return Answer(403, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode())


@pytest.mark.parametrize("reason", ["with an explicit deny in a resource-based policy",
                                    "because no VPC endpoint policy allows the s3:GetObject action"])
def test_a_denial_keeps_its_reason(s3: S3Server, reason: str) -> None:
    s3.script = [denial(f"User: {'u' * 200} is not authorized to perform: s3:GetObject on {'r' * 900} {reason}")]
    text = probe(s3.endpoint, "get")
    assert reason in text and "s3:ListBucket" not in text and len(text) < 900, text


def test_an_error_repeats_no_secret(s3: S3Server) -> None:
    s3.script = [denial("session-secret is bad", "InvalidArgument")]
    text = probe(s3.endpoint, "get", variables={**KEY_VARIABLES, "AWS_SESSION_TOKEN": "session-secret"})
    assert "[hidden] is bad" in text, text
    for proxy in ("http://ann:pass word@127.0.0.1:x", "odd://ann:password@127.0.0.1:1"):
        text = probe("https://" + reserved_address(), "get", variables={**KEY_VARIABLES, "https_proxy": proxy},
                     timeout="1s")
        assert "https_proxy" in text and "ann" not in text, text


def test_retries_the_server_errors_of_a_proxy(s3: S3Server) -> None:
    s3.script = [Answer(520), Answer(524)]
    assert probe(s3.endpoint, "get") == "123 of 5"


@pytest.mark.skipif(not shutil.which("node"), reason="node is not installed")
def test_an_upload_sleeps_while_an_http_2_server_takes_nothing(tmp_path: pathlib.Path) -> None:
    def processor_seconds() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    authority, address = Authority(tmp_path, "ca"), reserved_address()
    pair = authority.broker()
    with subprocess.Popen(["node", "-e", SLOW_HTTP_2_SERVER, pair.cert, pair.key, *address.split(":")],
                          stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout and server.stdout.readline()
            before = processor_seconds()
            assert probe("https://" + address, "put", ca=authority.cert) == ""
            assert processor_seconds() - before < 0.3
        finally:
            server.kill()


@pytest.mark.parametrize(("name", "value"), [
    ("url", "bucket"), ("url", "file://relative"), ("url", "s3://key:hidden@bucket"), ("url", "s3://bucket/a/../b"),
    ("kms_key", "k"), ("ca", "/missing"), ("region", "a/b")])
def test_refuses_a_wrong_setting(s3: S3Server, name: str, value: str) -> None:
    text = probe(s3.endpoint, "get", "key", KEY_VARIABLES, **{name: value})
    assert text.startswith("other: ") and name in text and "hidden" not in text
    assert not s3.requests
