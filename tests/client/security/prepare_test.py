"""varve cluster prepare: the files that it writes, and brokers that run on them. deploy/page_test.py installs them."""
import concurrent.futures
import json
import pathlib
import shlex
import shutil
import subprocess

import pytest
import yaml
from user_shell import CANARY, Shell
from varve_harness import SOURCE, Authority, clean_environment, isolate_network, openssl, program, run, wait_for
from varve_harness.s3_server import KEY_VARIABLES, S3Server

PREPARE = "cluster prepare "


@pytest.fixture
def shell(tmp_path):
    return Shell(tmp_path)


@pytest.fixture
def root(shell):
    """The directory of a cluster of three."""
    shell.run(PREPARE + "db1=a db2=b db3=c")
    return shell.directory / "cluster"


def snapshot(root):
    return {str(path.relative_to(root)): (path.read_bytes(), path.stat().st_mtime_ns)
            for path in root.rglob("*") if path.is_file()}


def changed_since(before, root):
    after = snapshot(root)
    return {name for name in {*before, *after} if before.get(name) != after.get(name)} - {".checksums"}


def settings(shell, host):
    return yaml.safe_load((shell.directory / "cluster/hosts" / host / "varved.yaml").read_text())


def verify(root, host, *checks):
    openssl("verify", "-x509_strict", "-CAfile", root / "tls/ca.crt", *checks, root / "hosts" / host / "broker.crt")


def broker_command(folder):
    """The broker of a folder, without installing it."""
    files = {"tls.cert": "broker.crt", "tls.key": "broker.key", "tls.ca": "ca.crt", "data_dir": "data",
             "security.admin_password_file": "admin.password", "config": "varved.yaml"}
    return [program("VARVED"), *[f"--{key}={folder / name}" for key, name in files.items()]]


def test_the_defaults_are_those_of_the_checklist(shell, root):
    second = settings(shell, "db2")
    assert {"node_id": 2, "rack": "b", "security.authentication": "required", "memory.limit": "2GiB",
            "upgrade.hold": True, "bootstrap.nodes": "1@db1:9641, 2@db2:9641, 3@db3:9641", "advertise": "db2:9640",
            "grpc.address": "[::]:9640"}.items() <= second.items()
    verify(root, "db2", "-verify_hostname", "db2")
    run([*broker_command(root / "hosts/db2"), "--check-config"], environment=clean_environment())
    profile, = shell.having(VARVE_PROFILES_FILE=root / "profiles.yaml").json("profile list")
    assert (profile["server"], profile["user"], profile["default"]) == ("db1:9640,db2:9640,db3:9640", "admin", True)
    assert [path.name for path in shell.directory.iterdir()] == ["cluster"]


def test_prometheus_gets_its_job(shell, root):
    shell.run(PREPARE + "--add 2001:db8::4 --alertmanager alerts:9093")
    folder = root / "prometheus"
    assert (folder / "varve/alerts.yml").read_text() == (SOURCE / "deploy/prometheus/alerts.yml").read_text()
    assert yaml.safe_load((folder / "varve/targets.yml").read_text()) == [
        {"targets": ["db1:9644", "db2:9644", "db3:9644", "[2001:db8::4]:9644"]}]
    config = yaml.safe_load((folder / "prometheus.yml").read_text())
    job, = config["scrape_configs"]
    assert job["scheme"] == "https"
    assert config["alerting"]["alertmanagers"] == [{"static_configs": [{"targets": ["alerts:9093"]}]}]
    for name in (*config["rule_files"], *job["file_sd_configs"][0]["files"], job["basic_auth"]["password_file"]):
        assert (folder / name).is_file()


def test_it_says_what_is_missing(shell):
    def missing(line):
        return "\n".join(shell.json(PREPARE + line)["missing"])

    assert "commas the names of one host" in missing("db1,db2,db3")
    said = shell.attempt(PREPARE + "db1 db2 db3").stderr
    assert all("missing: " + words in said for words in ("three racks", "a backup", "an Alertmanager"))
    assert "ReadWritePaths" in missing("--backup file:///mnt/backup")
    assert "varved.env" in missing("db1=a db2=b db3=c --backup s3://acme/varve --alertmanager alerts:9093")
    (shell.directory / "cluster/varved.env").write_bytes("A=b\r\n".encode("utf-8-sig"))
    assert missing("") == ""
    assert (shell.directory / "cluster/hosts/db1/varved.env").read_bytes() == b"A=b\n"


def test_secrets_are_private_and_the_ca_s_key_stays_here(shell):
    root = shell.directory / "cluster"
    shell.run("tls init unused --dir cluster/tls")
    key = (root / "tls/ca.key").read_text()
    (root / "tls/ca.crt").write_text((root / "tls/ca.crt").read_text() + key)
    (root / "admin.password").write_text(CANARY + "\r\n")
    (root / "varved.env").write_text(f"AWS_SECRET_ACCESS_KEY={CANARY}\n")
    shell.run(PREPARE + "db1 db2 db3")
    assert (root / "hosts/db3/admin.password").read_bytes() == CANARY.encode() + b"\n"
    secrets = ("PRIVATE KEY", CANARY, (root / "prometheus.password").read_text())
    for name, (data, _) in snapshot(root).items():
        if name != "tls/ca.crt" and any(secret in data.decode() for secret in secrets):
            assert (root / name).stat().st_mode & 0o077 == 0, name
        assert name.startswith("tls/ca.") or key.splitlines()[1] not in data.decode(), name


def test_a_second_run_and_a_dry_run_change_nothing(shell, root):
    before = snapshot(root)
    for line in ("", "db3 DB1. db2", "db1=a db2=b db3=c --memory-limit 2GiB", "--add db2"):
        assert shell.json(PREPARE + line)["written"] == []
    assert "hosts/db4/broker.key" in shell.json(PREPARE + "--add db4 --remove db1 --renew --dry-run")["written"]
    assert snapshot(root) == before
    shell.run(PREPARE + "db1 --dir other --dry-run")
    assert not (shell.directory / "other").exists()


def test_simultaneous_runs_agree(shell):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = list(pool.map(shell.json, [PREPARE + "db1 db2 db3"] * 4))
    assert sum(bool(result["written"]) for result in results) == 1


def test_adding_a_host_changes_only_the_lists_of_hosts(shell, root):
    before = snapshot(root)
    shell.run(PREPARE + "db4=a db1 db2 db3")
    assert (settings(shell, "db4")["node_id"], settings(shell, "db1")["node_id"]) == (4, 1)
    assert {name for name in changed_since(before, root) if "db4" not in name} == {
        "cluster.yaml", "profiles.yaml", "prometheus/varve/targets.yml",
        *(f"hosts/db{n}/varved.yaml" for n in (1, 2, 3))}
    verify(root, "db4")


def test_a_replacement_takes_over_the_node_id_and_the_rack(shell, root):
    shell.run(PREPARE + "--replace db2 --with db5")
    assert {"node_id": 2, "rack": "b"}.items() <= settings(shell, "db5").items()
    assert settings(shell, "db1")["bootstrap.nodes"] == "1@db1:9641, 2@db5:9641, 3@db3:9641"
    assert not list(root.rglob("db2*"))
    assert shell.json(PREPARE + "--replace db2 --with db5")["written"] == []


def test_a_replacement_inherits_the_edits(shell: Shell, root: pathlib.Path) -> None:
    edited = {}
    for name in ("varved.yaml", "varved.service"):
        path = root / "hosts/db2" / name
        edited[name] = path.read_text().replace("/var/lib/varve", "/mnt/data") + "# edited\n"
        path.write_text(edited[name])
    (root / "hosts/db2/varved.yaml~").write_text("an editor's copy\n")
    before, line = snapshot(root), PREPARE + "--replace db2 --with db5 -o json"
    planned = shell.attempt(line + " --dry-run")
    assert snapshot(root) == before
    done = shell.attempt(line)
    assert done.returncode == 8 and json.loads(done.stdout)["unmerged"] == ["hosts/db5/varved.yaml"]
    for key in ("written", "removed", "edited", "unmerged"):
        assert json.loads(planned.stdout)[key] == json.loads(done.stdout)[key]
    assert sorted(path.name for path in (root / "hosts").iterdir()) == ["db1", "db3", "db5"]
    assert {name: (root / "hosts/db5" / name).read_text() for name in edited} == edited
    assert 'advertise: "db5:9640"' in (root / "hosts/db5/varved.yaml.new").read_text()
    verify(root, "db5", "-verify_hostname", "db5")


def test_a_replacement_overwrites_no_folder(shell: Shell, root: pathlib.Path) -> None:
    shutil.copytree(root / "hosts/db2", root / "hosts/db5")
    before = snapshot(root)
    shell.fails(PREPARE + "--replace db2 --with db5", 1, "hosts/db5 exists")
    assert snapshot(root) == before


def test_a_removed_host_leaves_nothing_behind(shell: Shell, root: pathlib.Path) -> None:
    shell.run(PREPARE + "--remove db3")
    assert not [*root.rglob("db3*"), *root.glob("removed*")]


def test_a_removed_host_s_id_is_not_used_again(shell, root):
    (root / "hosts/db3/varved.yaml").write_text("# edited\n")
    assert "no longer needed" in shell.attempt(PREPARE + "--remove db3").stderr
    assert [path.name for path in (root / "removed-node-3").iterdir()] == ["varved.yaml"]
    assert sorted(path.name for path in (root / "hosts").iterdir()) == ["db1", "db2"]
    shell.run(PREPARE + "--add db4")
    assert settings(shell, "db4")["node_id"] == 4


def test_renewal_changes_only_the_brokers_certificates(shell, root):
    before = snapshot(root)
    shell.run(PREPARE + "--renew")
    assert changed_since(before, root) == {f"{stem}.{ending}" for n in (1, 2, 3) for ending in ("crt", "key")
                                           for stem in (f"hosts/db{n}/broker", f"tls/brokers/db{n}")}


def test_a_certificate_is_renewed_when_it_no_longer_fits(shell, root):
    (root / "tls/brokers/db1.crt").unlink()
    (root / "tls/brokers/db1.key").unlink()
    shell.run("tls add-broker db1 --days 20 --dir cluster/tls --out cluster/tls/brokers")
    hosts = shell.json(PREPARE + "db1 db2,10.0.0.2 db3")["hosts"]
    assert [host["changed"] for host in hosts] == [True, True, False]
    openssl("x509", "-checkend", 700 * 86400, "-in", root / "hosts/db1/broker.crt")
    verify(root, "db2", "-verify_ip", "10.0.0.2")
    shell.run("tls init unused --dir next")
    for name in ("ca.crt", "ca.key"):
        shutil.copy(shell.directory / "next" / name, root / "tls")
    shell.run(PREPARE)
    verify(root, "db3")


def test_a_certificate_is_renewed_when_the_ca_keeps_its_key_under_another_name(shell, root):
    openssl("req", "-x509", "-key", root / "tls/ca.key", "-subj", "/CN=renamed", "-days", 3000,
            "-addext", "keyUsage=critical,keyCertSign", "-out", root / "tls/ca.crt")
    shell.run(PREPARE)
    verify(root, "db1")
    assert shell.json(PREPARE)["written"] == []


def test_further_names_stay_until_they_are_dropped(shell):
    def names(line):
        return [",".join(host["names"]) for host in shell.json(PREPARE + line)["hosts"]]

    first = names("db1,10.0.0.1,log db2,10.0.0.2,log")
    assert names("db1=a db2=b") == names("--add db1") == first
    assert names("--add db3 --add db1,old") == ["db1,10.0.0.1,log,old", "db2,10.0.0.2,log", "db3,log"]
    assert names("--replace db2 --with db4,10.0.0.4 --drop-name 10.0.0.2")[1] == "db4,log,10.0.0.4"
    verify(shell.directory / "cluster", "db4", "-verify_hostname", "log")
    assert names("--drop-name LOG --drop-name old") == ["db1,10.0.0.1", "db4,10.0.0.4", "db3"]
    shell.fails(PREPARE + "--drop-name db1", 2, "the name that a broker advertises")
    shell.fails(PREPARE + "--drop-name log", 2, "no host has the name log")


def test_no_new_certificate_gets_a_name_that_java_refuses(shell, root):
    for line in (PREPARE + "--add db_4", PREPARE + "--add db1,_log.example.com", PREPARE + "--replace db1 --with db_1",
                 "tls init db_1", "tls init db1,db-.example.com", "tls add-broker db_4 --dir cluster/tls"):
        shell.fails(line, 2, "Java's clients cannot verify")
    shell.run("tls init 'db1,*.example.com,1a.example.com'")
    # An earlier release accepted the name, and its cluster can still renew and replace it.
    (root / "cluster.yaml").write_text((root / "cluster.yaml").read_text().replace('"db1"', '"db1,db_1"'))
    assert "in place of db_1" in str(shell.json(PREPARE + "--renew")["missing"])
    assert "db_1" not in str(shell.json(PREPARE + "--drop-name db_1"))


def test_an_edited_file_stays_and_gets_the_changes_beside_it(shell, root):
    path = root / "hosts/db1/varved.yaml"
    edited = path.read_text() + "log.level: debug\n"
    path.write_text(edited)
    assert shell.json(PREPARE + "--renew")["edited"] == ["hosts/db1/varved.yaml"]
    for line in ("--memory-limit 4GiB", ""):
        done = shell.attempt(PREPARE + line)
        assert done.returncode == 8 and "hosts/db1/varved.yaml" in done.stderr
    proposal = path.with_name("varved.yaml.new")
    assert path.read_text() == edited and "4GiB" in proposal.read_text()
    assert settings(shell, "db2")["memory.limit"] == "4GiB"
    path.write_text(edited.replace("2GiB", "4GiB"))
    proposal.unlink()
    assert shell.json(PREPARE)["written"] == []


@pytest.mark.parametrize("name", ["tls/ca.key", "tls/ca.crt", "admin.password", "prometheus.password", "cluster.yaml"])
def test_a_lost_original_is_not_made_again(shell, root, name):
    (root / name).unlink()
    before = snapshot(root)
    shell.fails(PREPARE + "db1 db2 db3", 1, name + " is missing")
    assert snapshot(root) == before


def test_a_lost_folder_is_made_again(shell, root):
    before = snapshot(root / "hosts")
    shutil.rmtree(root / "hosts")
    shell.run(PREPARE)
    assert {name: data for name, (data, _) in snapshot(root / "hosts").items()} == {
        name: data for name, (data, _) in before.items()}


def test_names_get_one_spelling(shell):
    made = shell.json(PREPARE + "'[2001:DB8:0::1]' DB2.Example.com.,10.0.0.2 ::ffff:10.0.0.3 ca")
    assert [host["names"] for host in made["hosts"]] == [
        ["2001:db8::1"], ["db2.example.com", "10.0.0.2"], ["10.0.0.3"], ["ca"]]
    assert settings(shell, "2001:db8::1")["peer.address"] == "[2001:db8::1]:9641"
    verify(shell.directory / "cluster", "2001:db8::1", "-verify_ip", "2001:db8::1")
    assert shell.json(PREPARE + "--add 2001:db8:0:0::1")["written"] == []


@pytest.mark.parametrize(("line", "words"), [
    ("", "needs 1 to 128 hosts"), (" ".join(f"db{n}" for n in range(129)), "needs 1 to 128 hosts"),
    *((shlex.quote(host), "neither a host name nor an IP address") for host in (
        "db1:9640", "https://db1", "root@db1", "10.0.0.256", "10.0.0", "10.0.0.l", "010.0.0.1", "10.0.0.0/24",
        "[::1]:9640", "2001:db8:::1", "fe80::1%eth0", "*.example.com", "db-.example.com", "a" * 64, "../db1", "db1,",
        "=a", "db1 db2", "$(id)", "db1\nnode_id: 7", "bücher")),
    ("0.0.0.0", "cannot connect"), ("::", "cannot connect"), ("fe80::1", "link-local"),
    ("db1 DB1", "listed twice"), ("2001:db8::1 2001:db8:0::1", "listed twice"),
    ("db1,10.0.0.1 10.0.0.1", "names two hosts"), ("localhost db2", "loopback"), ("db1=zöne", "rack"),
    ("db1 --backup /srv/varve", "s3://BUCKET"), (f"db1 --backup s3://key:{CANARY}@acme", "s3://BUCKET"),
    ("db1 --memory-limit 2", "below 256MiB"), ("db1 --memory-limit much", "memory.limit"),
    ("db1 --alertmanager http://alerts:9093", "HOST:PORT"), ("db1 --set log.level", "has no value"),
    ("db1 --set node_id=7", "chooses node_id itself"), ("db1 --set 'a: b=c'", "not the name of a setting"),
    ("db1 --set 'log.level=info\nnode_id: 7'", "one line")], ids=lambda text: text[:30])
def test_a_mistake_is_explained_and_writes_nothing(shell, line, words):
    shell.fails(PREPARE + line, 2, words)
    assert not list(shell.directory.iterdir())


def test_a_mistaken_change_writes_nothing(shell, root):
    before = snapshot(root)
    shell.fails(PREPARE + "db1 db2 bd3", 2, "db3 is a host of this cluster, but is not in the list")
    shell.fails(PREPARE + "--replace db9 --with db4", 2, "db9 is not a host")
    shell.fails(PREPARE + "--remove db9", 2, "db9 is not a host")
    shell.fails(PREPARE + "--replace db1 --with db2", 2, "db2 names two hosts")
    assert snapshot(root) == before


def test_text_stays_text(shell, root):
    text = "a\"b'c\\n: #{x} $(id) `id` *&="
    scripts = {path: path.read_bytes() for path in root.rglob("*.sh")}
    shell.run(PREPARE + shlex.join([f"db1={text}", "db2=null", "db3=007", "--set", f"object_store.kms_key={text}é",
                                    "--set", "amqp.address=off"]))
    assert [settings(shell, f"db{n}")["rack"] for n in (1, 2, 3)] == [text, "null", "007"]
    assert {"object_store.kms_key": text + "é", "amqp.address": "off"}.items() <= settings(shell, "db1").items()
    assert shell.json(PREPARE)["written"] == []
    assert scripts == {path: path.read_bytes() for path in root.rglob("*.sh")}
    shell.run(PREPARE + "--add db1= --set object_store.kms_key=")
    assert not {"rack", "object_store.kms_key"} & set(settings(shell, "db1"))


def test_originals_may_be_saved_on_windows(shell, root):
    for name in ("cluster.yaml", "admin.password", "tls/ca.crt", "tls/ca.key", "tls/brokers/db1.crt", ".checksums"):
        (root / name).write_bytes((root / name).read_text().replace("\n", "\r\n").encode("utf-8-sig"))
    assert shell.json(PREPARE)["written"] == []
    (root / "cluster.yaml").write_text((root / "cluster.yaml").read_text("utf-8-sig"), "utf-16")
    shell.fails(PREPARE, 2, "line 1: the text is not UTF-8")


@pytest.mark.parametrize(("old", "new", "words"), [
    ("node_id: 2", "node_id: 1", "two hosts have the node id 1"),
    ("node_id: 2", "node_id: two", "line 4: node_id must"),
    ("settings:", "setings:", '"setings" is unknown'), ('"db2"', '"../db2"', "neither a host name"),
    ('"db2"', "[db2]", "line 4: expected a single value"), ("settings:", "hosts:", "appears twice"),
    ("}", "", "line ")])
def test_a_mistake_in_the_saved_hosts_is_explained(shell, root, old, new, words):
    (root / "cluster.yaml").write_text((root / "cluster.yaml").read_text().replace(old, new))
    shell.fails(PREPARE, 2, words)


@pytest.mark.parametrize(("name", "text", "words"), [
    ("prometheus.password", CANARY + " \n", "ends with a space"), ("varved.env", f"export A={CANARY}\n", "NAME=VALUE")])
def test_a_file_that_the_hosts_would_misread_is_refused(shell, root, name, text, words):
    (root / name).write_text(text)
    shell.fails(PREPARE, 2, words)


def start_brokers(shell, cleanup, **variables):
    """Returns a shell with the operator's profile, once the cluster is healthy."""
    for folder in (shell.directory / "cluster/hosts").iterdir():
        if len(list(folder.parent.iterdir())) == 1:  # as install.sh does
            run([program("VARVED"), "new-cluster", f"--data_dir={folder}/data"], environment=clean_environment())
        broker = cleanup.enter_context(subprocess.Popen(broker_command(folder), env=clean_environment() | variables))
        cleanup.callback(broker.kill)
    operator = shell.having(VARVE_PROFILES_FILE="cluster/profiles.yaml")
    wait_for(lambda: operator.attempt("doctor").returncode == 0, "a healthy cluster", pause=0.5,
             seen=lambda: operator.attempt("doctor"))
    return operator


@pytest.mark.parametrize("hosts", ["fd00::1 fd00::2 fd00::3", "fd00::1,db1", "10.77.0.1,db1"])
def test_brokers_run_on_the_files(shell, cleanup, hosts):
    isolate_network()  # The ports are fixed.
    if ":" in hosts and not pathlib.Path("/proc/net/if_inet6").exists():
        pytest.skip("needs IPv6")
    for host in hosts.split():
        run(["ip", "address", "add", host.split(",")[0], "dev", "lo", *["nodad"] * (":" in host)])
    shell.run(PREPARE + hosts)
    operator = start_brokers(shell, cleanup)
    operator.run("topic create orders")
    operator.run("produce orders first")
    assert len(json.loads(operator.run("broker list -o json"))) == len(hosts.split())


def test_the_backup_trusts_the_system_s_authorities(shell, cleanup):
    isolate_network()
    public = Authority(shell.directory, "public")
    s3 = cleanup.enter_context(S3Server(public.broker()))
    shell.run(PREPARE + f"127.0.0.1 --backup s3://bucket/varve --set object_store.endpoint={s3.endpoint}")
    operator = start_brokers(shell, cleanup, SSL_CERT_FILE=str(public.cert), **KEY_VARIABLES)
    operator.run("topic create orders")
    assert "complete" in operator.run("backup now") and s3.objects
