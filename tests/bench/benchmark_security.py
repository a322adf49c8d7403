"""The row tls of scripts/benchmark: three brokers with TLS, logins and ACLs, beside three without."""

import json
import secrets
import shutil
import subprocess
from pathlib import Path

from benchmark_broker import Bench, BenchmarkError, Cluster
from benchmark_cluster import RECORD_BYTES
from benchmark_rows import Row

SECONDS = 5
TOPIC = "load"
Figures = dict[str, float]


def throughput(bench: Bench, cluster: Cluster, login: list[str], kafka_login: list[str]) -> Figures:
    """Saturates the gRPC listener and then the Kafka listener."""
    cpu = cluster.cpu_seconds()
    report = bench.perf(cluster, "produce", "--topic", TOPIC, "--size", str(RECORD_BYTES), f"--duration={SECONDS}s",
                        *login)
    # One second of warm-up is not in the report.
    grpc_cpu = (cluster.cpu_seconds() - cpu) * SECONDS / (SECONDS + 1) / (report["bytes"] / 1e9)
    bootstrap = ",".join(broker.kafka for broker in cluster.brokers.values())
    cpu = cluster.cpu_seconds()
    done = subprocess.run([bench.build / "tests/bench/kafka_load", bootstrap, TOPIC, str(SECONDS), "produce", "0",
                           *kafka_login], capture_output=True, text=True, timeout=SECONDS + 120, check=False)
    if done.returncode != 0:
        raise BenchmarkError(done.stderr.strip())
    kafka = json.loads(done.stdout)
    gigabytes = (kafka["count"] + kafka["warm_up"]) * RECORD_BYTES / 1e9
    return {"gRPC MB/s": report["bytes_per_second"] / 1e6, "gRPC CPU s/GB": grpc_cpu,
            "Kafka MB/s": kafka["count"] * RECORD_BYTES / kafka["seconds"] / 1e6,
            "Kafka CPU s/GB": (cluster.cpu_seconds() - cpu) / gigabytes}


def plaintext(bench: Bench) -> Figures:
    with bench.cluster() as cluster:
        cluster.varve("topic", "create", TOPIC, "-p", "8")
        return throughput(bench, cluster, [], [])


def secured(bench: Bench, files: Path) -> Figures:
    """Every connection is encrypted, those between brokers too. The writer has one ACL."""
    authority, password = files / "ca.crt", files / "password"
    password.write_text(secrets.token_urlsafe())
    admin, writer = ([f"--tls-ca={authority}", f"--user={user}", f"--password-file={password}"]
                     for user in ("admin", "writer"))
    with bench.cluster(f"--tls.cert={files}/localhost.crt", f"--tls.key={files}/localhost.key",
                       f"--tls.ca={authority}", "--security.authentication=required",
                       f"--security.admin_password_file={password}") as cluster:
        cluster.varve("topic", "create", TOPIC, "-p", "8", *admin)
        with password.open() as secret:
            subprocess.run([bench.program, "-s", cluster.address, "user", "create", "writer", "--password-stdin",
                            *admin], stdin=secret, capture_output=True, check=True)
        cluster.varve("acl", "allow", "writer", "--topic", TOPIC, "--write", *admin)
        return throughput(bench, cluster, writer, [
            "security.protocol=SASL_SSL", f"ssl.ca.location={authority}", "sasl.mechanism=SCRAM-SHA-256",
            "sasl.username=writer", f"sasl.password={password.read_text()}"])


def tls(bench: Bench) -> Figures:
    files = bench.directory / "tls"
    shutil.rmtree(files, ignore_errors=True)
    bench.varve("tls", "init", "localhost,127.0.0.1", "--dir", str(files))
    bench.rest()
    without = plaintext(bench)
    bench.rest()
    with_tls = secured(bench, files)
    return ({f"plaintext: {name}": value for name, value in without.items()}
            | {f"TLS: {name}": value for name, value in with_tls.items()}
            | {f"{api}: TLS / plaintext": with_tls[f"{api} MB/s"] / without[f"{api} MB/s"]
               for api in ("gRPC", "Kafka")})


ROWS = [Row("tls", "TLS with ACLs keeps 85 % of the plaintext throughput", tls,
            lambda figures: min(figures["gRPC: TLS / plaintext"], figures["Kafka: TLS / plaintext"]) >= 0.85)]
