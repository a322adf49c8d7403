"""Real clients get their tokens from npm's oidc-provider, and outlive them."""
import subprocess
import time

from java_programs import TOOLS, java, write_properties
from registry_clients import HERE, install, need, python
from varve_harness import SOURCE, program, reserved_address, wait_for

TOKEN_SECONDS, SKEW_SECONDS = 30, 5


def java_reader(cluster, token_url):
    package = "org.apache.kafka.common.security.oauthbearer"
    settings = write_properties(cluster.directory / "client.properties", {
        "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.token.endpoint.url": token_url,
        "sasl.login.callback.handler.class": f"{package}.OAuthBearerLoginCallbackHandler",
        "sasl.login.refresh.window.factor": 0.5,
        "sasl.jaas.config": f'{package}.OAuthBearerLoginModule required clientId="billing" clientSecret="secret";'})
    return java(f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={token_url}", TOOLS["console-consumer"],
                "--bootstrap-server", cluster.bootstrap, "--command-config", settings, "--topic", "orders",
                "--from-beginning")


def readers(cluster, issuer):
    script, token_url, secret = HERE / "oidc/reader.py", f"{issuer}/token", cluster.directory / "secret"
    secret.write_text("secret")
    return {
        "librdkafka": [python(), script, "librdkafka", cluster.bootstrap, token_url],
        "pika": [python(SOURCE / "tests/amqp/clients/requirements.txt"), script, "pika", cluster[1].amqp, token_url],
        "java": java_reader(cluster, token_url),
        "varve": [program("VARVE"), "consume", "orders", "--oidc-issuer", issuer,
                  "--oidc-client-id", "billing", "--oidc-client-secret-file", secret]}


def test_clients_log_in_and_renew_their_tokens(make_cluster):
    address = reserved_address()
    cluster = make_cluster(1, {"security.oidc.issuer": f"http://{address}", "security.oidc.audience": "varve",
                               "security.oidc.clock_skew": f"{SKEW_SECONDS}s"}, start=False, login=True)
    need("node", "npm")
    installed = install("npm", [HERE / "oidc/package.json", HERE / "oidc/provider.mjs"],
                        ["npm", "install", "--ignore-scripts", "--no-audit", "--fetch-retries=1"])
    commands = readers(cluster, f"http://{address}")

    def start(name, command):
        with (cluster.directory / name).open("w") as output:
            return cluster.spawn(command, stdout=output, stderr=subprocess.STDOUT)

    def await_line(name, line):
        output = (cluster.directory / name).read_text
        wait_for(lambda: line in output().splitlines() or running[name].poll() is not None, f"{name}: {line}", 120)
        assert running[name].poll() is None, output()

    running = {"provider": start("provider", ["node", installed / "provider.mjs", address, TOKEN_SECONDS])}
    await_line("provider", "listening")
    cluster.start()
    cluster.create_topic("orders")
    for kind in ("--topic", "--group", "--queue"):
        cluster.varve("acl", "allow", "group:staff", kind, "*", "--all")
    cluster.api.produce("orders", ["before"])
    running |= {name: start(name, command) for name, command in commands.items()}
    for name in commands:
        await_line(name, "before")
    expired = time.time() + TOKEN_SECONDS + SKEW_SECONDS + 2
    wait_for(lambda: time.time() > expired, "the first tokens to expire")
    cluster.api.produce("orders", ["after"])
    for name in commands:
        await_line(name, "after")
    assert "login failed" not in cluster[1].log()
