"""The chart's values external.tls and external.auth. A broker on loopback runs with what helm renders for its pod."""
import re
import shlex

import pytest
from support.chart import examples, render, template
from varve_harness import ADMIN_PASSWORD, reserved_address

EXPOSED = ("external.type=LoadBalancer", "external.domain=example.com")
OPEN = ("auth.allowAnonymous=true", *EXPOSED)
SECURE = ("tls.secretName=tls", "auth.adminPasswordSecret=admin", *EXPOSED)
MANUAL = re.findall(r"--set (\S+)", examples("sh outside")[0])
GRANT = shlex.split(re.findall(r"-- varve (acl .*)", examples("sh outside")[0].replace("\\\n", ""))[0])


def start_as_pod(cluster, values, secrets):
    """Gives the broker the pod's security settings and secrets. Returns its external gRPC address."""
    items, broker = render(*values), cluster[1]
    pod = items["StatefulSet", "varve"]["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    mounts = {each["name"]: cluster.directory / each["mountPath"][1:] for each in container["volumeMounts"]}
    for volume in (each for each in pod["volumes"] if "secret" in each):
        mounts[volume["name"]].mkdir(parents=True)
        for key, text in secrets[volume["secret"]["secretName"]].items():
            (mounts[volume["name"]] / key).write_text(text)

    def moved(text):
        return text.replace("/etc/varve", f"{cluster.directory}/etc/varve")

    lines = items["ConfigMap", "varve"]["data"]["broker-1.yaml"].splitlines()
    config = cluster.directory / "broker.yaml"
    config.write_text("\n".join(moved(line) for line in lines if not re.search("(address|advertise):", line)))
    broker.environment = {each["name"]: moved(each["value"]) for each in container["env"]
                          if each["name"].startswith(("VARVE_SECURITY_", "VARVE_TLS_"))}
    broker.settings |= {"config": config, "external.grpc.address": reserved_address()}
    return broker.start()["external_grpc"]


@pytest.mark.parametrize(("more", "admitted"), [
    ((), {"password"}),
    # The first step of securing the listeners inside must not open those outside.
    (("tls.secretName=inside", "auth.adminPasswordSecret=varve-admin", "settings.tls.mode=allowed"),
     {"password", "certificate"}),
    (("external.tls.allowPlaintext=true", "external.auth.allowAnonymous=true"),
     {"plaintext", "anonymous", "password", "certificate"}),
    (("external.tls.clientCaSecret=clients", "external.tls.clientCertificates=required", "external.tls.userRules={cn}"),
     {"certificate"})])
def test_who_gets_in_from_outside(make_cluster, more, admitted):
    cluster = make_cluster(start=False)
    ca = cluster.authority
    server, client = ca.broker(unit="web"), ca.client("admin")
    outside = start_as_pod(cluster, [*MANUAL, *more], {
        "varve-outside": {"tls.crt": server.cert.read_text(), "tls.key": server.key.read_text()},
        "inside": {"tls.crt": server.cert.read_text(), "tls.key": server.key.read_text(),
                   "ca.crt": ca.cert.read_text()},
        "varve-admin": {"password": ADMIN_PASSWORD}, "clients": {"ca.crt": ca.cert.read_text()}})
    login = ("--user", "admin", "--password-file", cluster.directory / "etc/varve/admin/password")
    cluster.cli.await_success("whoami", *login)
    assert "lacks the right" in cluster.cli.attempt("topic", "create", "from-inside").stderr
    cluster.varve(*GRANT, *login)
    cluster.varve("topic", "create", "from-inside")
    tls = ("--tls-ca", ca.cert)
    clients = {"plaintext": (), "anonymous": tls, "password": (*tls, *login),
               "certificate": (*tls, "--tls-cert", client.cert, "--tls-key", client.key)}
    assert admitted == {name for name, options in clients.items()
                        if "from-inside" in cluster.cli.attempt("topic", "list", "--server", outside, *options).stdout}


def test_the_amqp_port_is_not_published_beside_stricter_listeners():
    def ports(*values):
        return {each["targetPort"]: each.get("appProtocol")
                for each in render(*values)["Service", "varve-1"]["spec"]["ports"]}

    anonymous = ports(*OPEN, "external.auth.allowAnonymous=true")
    assert anonymous == {"external-grpc": None, "external-kafka": None, "amqp": None}
    assert ports(*MANUAL) == {"external-grpc": "tcp", "external-kafka": "tcp"}


def test_a_stricter_policy_restarts_the_brokers():
    def pod(*values):
        return render(*MANUAL, *values)["StatefulSet", "varve"]["spec"]["template"]

    assert pod("external.auth.allowAnonymous=true") != pod() != pod("external.tls.allowPlaintext=true")


def test_the_values_of_an_older_release_give_the_same_pods():
    old, new = (render(*SECURE, *more)["StatefulSet", "varve"]["spec"]
                for more in (("external.tls=null", "external.auth=null", "auth.anonymousRights=null"), ()))
    assert old == new


@pytest.mark.parametrize(("values", "cause"), [
    (("auth.allowAnonymous=true", "external.tls.secretName=a"), "need external.type"),
    ((*OPEN, "auth.anonymousRights=acls"), "nobody could administer"),
    ((*OPEN, "external.auth.adminPasswordSecret=a"), "need external.tls.secretName"),
    (OPEN, "external.auth.allowAnonymous=true"),
    ((*SECURE, "auth.allowAnonymous=true"), "external.auth.allowAnonymous=true"),
    ((*OPEN, "external.type=NodePort", "external.tls.secretName=a"), "external.auth.allowAnonymous=true"),
    (("auth.allowAnonymous=true", "external.auth.allowAnonymous=true"), "need external.type"),
    ((*MANUAL, "external.tls.clientCertificates=required"), "need external.tls.clientCaSecret"),
    ((*MANUAL, *SECURE), "must name the same secret"),
    ((*SECURE, "external.auth.allowAnonymous=true"), "already requires logins"),
    ((*SECURE, "external.tls.allowPlaintext=true"), "weaker than the main ones")])
def test_wrong_values_are_refused_with_their_cause(values, cause):
    done = template(*values)
    assert done.returncode != 0 and cause in done.stderr, done.stderr
