"""TLS clients that are given no CA find the system's. Each test covers gRPC, libcurl and OpenSSL itself."""
import shutil
import subprocess

import pytest
from varve_harness import Authority
from varve_harness.certificates import openssl
from varve_harness.identity_provider import CLIENT_SECRET, IdentityProvider
from varve_harness.programs import clean_environment


@pytest.fixture(scope="module")
def secured(make_shared_cluster):
    cluster = make_shared_cluster(1, tls=True)
    cluster.varve("queue", "create", "jobs")
    return cluster


def trusting(cluster, variables, prefix=()):
    """The libraries that trust the cluster's CA."""
    environment = {name: value for name, value in clean_environment().items()
                   if not name.startswith(("SSL_CERT_", "GRPC_"))} | variables

    def succeeds(*arguments):
        return subprocess.run([*prefix, cluster.cli.program, *arguments, "--server", cluster[1].grpc],
                              env=environment, capture_output=True, timeout=120, check=False).returncode == 0

    own_ca = ("--tls-ca", cluster.authority.cert)
    trusts = {"grpc": succeeds("topic", "list", "--tls"),
              "openssl": succeeds("queue", "move", "jobs", "--dry-run", "--from", f"amqps://{cluster[1].amqp}",
                                  *own_ca)}
    with IdentityProvider(cluster.authority.broker()) as provider:
        environment["VARVE_OIDC_CLIENT_SECRET"] = CLIENT_SECRET
        succeeds("topic", "list", "--oidc-issuer", provider.issuer, "--oidc-client-id", "app", *own_ca)
        trusts["curl"] = "/token" in provider.requests
    return sorted(name for name, trusted in trusts.items() if trusted)


@pytest.mark.parametrize("bundle", ["ssl/certs/ca-certificates.crt", "pki/tls/certs/ca-bundle.crt", "ssl/ca-bundle.pem",
                                    "pki/ca-trust/extracted/pem/tls-ca-bundle.pem"])
def test_each_distributions_bundle_is_found(secured, tmp_path, bundle):
    own_etc = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /etc && exec "$@"', tmp_path]
    if subprocess.run([*own_etc, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("needs a mount namespace")
    (tmp_path / bundle).parent.mkdir(parents=True)
    shutil.copy(secured.authority.cert, tmp_path / bundle)
    assert trusting(secured, {}, own_etc) == ["curl", "grpc", "openssl"]


def test_the_environment_names_a_bundle(secured):
    assert trusting(secured, {"SSL_CERT_FILE": secured.authority.cert}) == ["curl", "grpc", "openssl"]


def test_the_environment_names_directories(secured, tmp_path):
    shutil.copy(secured.authority.cert, tmp_path / "company.pem")
    variables = {"SSL_CERT_DIR": f"{tmp_path}/missing:{tmp_path}", "SSL_CERT_FILE": tmp_path / "missing"}
    assert trusting(secured, variables) == []
    openssl("rehash", tmp_path)
    assert trusting(secured, variables) == ["curl", "grpc", "openssl"]


def test_grpcs_own_variable_comes_first_and_counts_only_for_grpc(secured, tmp_path):
    assert trusting(secured, {"SSL_CERT_FILE": Authority(tmp_path, "other").cert,
                              "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": secured.authority.cert}) == ["grpc"]
