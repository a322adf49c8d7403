"""A stock validator accepts the broker's OpenAPI document, and a client that is generated from it works."""
import os
import subprocess

from registry_clients import HERE, python
from varve_harness import wait_for


def test_a_generated_client_uses_topics_and_queues(make_cluster, tmp_path):
    programs = python(HERE / "openapi/requirements.txt").parent
    broker = make_cluster(login=True)[1]
    wait_for(lambda: broker.http_get("/metrics")[0] == 200, "the admin to exist")
    address = f"http://{broker.http}"
    document = f"{address}/v1/openapi.json"
    (tmp_path / "openapi.json").write_text(broker.http_get("/v1/openapi.json")[1])
    environment = os.environ | {"PATH": f"{programs}:{os.environ['PATH']}", "PYTHONPATH": str(tmp_path)}
    for command in (["openapi-spec-validator", "openapi.json"],
                    ["openapi-python-client", "generate", "--url", document, "--meta=none", "--fail-on-warning"],
                    ["python", HERE / "openapi/use_client.py", address, broker.authorization()["authorization"]]):
        subprocess.run(command, cwd=tmp_path, env=environment, check=True, timeout=300)
