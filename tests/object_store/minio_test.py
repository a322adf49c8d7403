"""The S3 store against conda-forge's MinIO on loopback."""
import pathlib
import subprocess
from collections.abc import Iterator

import pytest
import registry_clients
from store_programs import check_conformance, probe

from varve_harness import reserved_address, wait_for
from varve_harness.s3_server import KEY_ID, KEY_VARIABLES, SECRET


def install() -> pathlib.Path:
    packages = pathlib.Path(__file__).with_name("minio_packages.txt")
    registry_clients.need("micromamba")
    return pathlib.Path(registry_clients.install("conda-forge", [packages], [
        "micromamba", "create", "--yes", "--quiet", "--prefix", "./env", "--override-channels",
        "--channel", "conda-forge", "--file", packages.name]), "env/bin/minio")


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    home, address = tmp_path_factory.mktemp("minio"), reserved_address()
    (home / "data/bucket").mkdir(parents=True)
    variables = {"HOME": str(home), "MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_UPDATE": "off",
                 "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off", "MINIO_SITE_REGION": "us-east-1",
                 "AWS_EC2_METADATA_DISABLED": "true"}
    command = [str(install()), "server", "--quiet", "--address", address, str(home / "data")]
    with subprocess.Popen(command, env=variables) as server:
        try:
            wait_for(lambda: probe("http://" + address, "list") == "", "MinIO", pause=0.3)
            yield "http://" + address
        finally:
            server.kill()


def test_conforms(endpoint: str) -> None:
    check_conformance(endpoint)


def test_names_what_is_wrong(endpoint: str) -> None:
    assert probe(endpoint, "get").startswith("missing: ")
    for call in ("get", "put", "list", "delete"):
        assert probe(endpoint, call, url="s3://other").startswith("bucket: ")
        assert "set object_store.region to us-east-1" in probe(endpoint, call, region="eu-west-1")
        for name in KEY_VARIABLES:
            assert probe(endpoint, call, variables={**KEY_VARIABLES, name: "wrong"}).startswith("credentials: ")
