"""Runs the test programs of the object store, without this machine's AWS variables, home directory and proxies."""
from collections.abc import Mapping

from varve_harness import program, run
from varve_harness.s3_server import KEY_VARIABLES


def probe(endpoint: str, call: str, key: str = "key", variables: Mapping[str, str] = KEY_VARIABLES,
          **settings: object) -> str:
    """Returns the call's result, which is empty for a put or delete, or "FAULT: error"."""
    given = {"url": "s3://bucket/prefix", "endpoint": endpoint, "timeout": "10s", **settings}
    flags = [f"--object_store.{name}={value}" for name, value in given.items() if value]
    return run([program("OBJECT_STORE_PROBE"), call, key, *flags], environment=variables)


def check_conformance(endpoint: str) -> None:
    output = run([program("OBJECT_STORE_TEST"), "--gtest_filter=*/S3"],
                 environment={"VARVE_TEST_S3_ENDPOINT": endpoint})
    assert "[       OK ] Stores/ObjectStoreConformance.ReadsAnyRange/S3" in output
