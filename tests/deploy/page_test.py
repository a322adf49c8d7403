"""docs/operations/deploy.md, executed: its blocks, in its order, on hosts that are network namespaces.

Each host has its own /etc, /opt, /usr/local, /var/lib and /tmp, and all share /srv/varve.
Blocks are marked in the page:
  ```sh run [dead=HOST]   commands for the operator's shell, before which HOST dies
  ```LANGUAGE file=F      what the operator's file F holds at that point
  ```text output          a line that the commands of the block before have printed
"""
import contextlib
import os
import pathlib
import re
import select
import shutil
import subprocess
import time

import pytest
from varve_harness import BUILD, ONLY_PROGRAMS, SOURCE, clean_environment, wait_for

PAGE = SOURCE / "docs/operations/deploy.md"
STAND_INS = SOURCE / "tests/deploy/stand_ins"
# The last number of each address. The fourth host replaces the third.
HOSTS, MONITOR, OPERATOR = (1, 2, 3, 4, 5), 5, 6
# This limit ends a hang. One block installs and restarts three brokers, which takes seconds on a quiet machine, and
# minutes while a build and other tests keep the disk and the cores busy.
BLOCK_SECONDS = 400
# Of this machine's /etc.
ETC = ("default", "group", "gshadow", "hosts", "ld.so.cache", "localtime", "login.defs", "nsswitch.conf", "passwd",
       "shadow")
PREFIX = "vrv%d" % (os.getpid() % 100000)

# Makes a host of the namespaces that it is started in, and then keeps them alive.
HOST_SHELL = """
set -eu
mount --bind "$2" /mnt
mount --bind "$1/../srv" /srv
for place in etc var/lib usr/local opt tmp; do mount --bind "$1/$place" "/$place"; done
exec bash -eu
"""


def run(*command):
    return subprocess.run(command, check=True, text=True, capture_output=True, timeout=120)


class Block:
    def __init__(self, line, info, text):
        words = info.split()
        marks = dict(word.split("=", 1) for word in words if "=" in word)
        self.line, self.text = line, text
        self.file, self.dead = marks.get("file"), marks.get("dead")
        self.is_output = words == ["text", "output"]
        assert self.file or self.is_output or words[:2] == ["sh", "run"], "line %d is not tested: %s" % (line, info)


def read_page():
    page = PAGE.read_text()
    return [Block(page.count("\n", 0, found.start()) + 1, found[1], found[2])
            for found in re.finditer(r"^```(.*)\n((?s:.*?))^```$", page, re.MULTILINE)]


def test_ten_command_lines_lead_to_a_healthy_cluster():
    commands, output = read_page()[:2]
    lines = [line for line in commands.text.splitlines() if not line.startswith((" ", "done"))]
    assert len(lines) <= 10 and "varve doctor" in lines[-1] and output.text.startswith("healthy")


class Shell:
    """A shell that lives as long as its host; one block at a time."""

    def __init__(self, command, environment=None, directory=None):
        self.blocks = 0
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, env=environment, cwd=directory)

    def execute(self, text):
        """Returns what the commands printed. The first that fails ends the shell."""
        self.blocks += 1
        mark = "-- the end of block %d\n" % self.blocks
        self.process.stdin.write(("{\n%s\n} </dev/null\necho '%s'\n" % (text, mark.rstrip())).encode())
        self.process.stdin.flush()
        output, timed_output, start = b"", "", time.monotonic()
        deadline = start + BLOCK_SECONDS
        while not output.endswith(mark.encode()):
            ready, _, _ = select.select([self.process.stdout], [], [], max(deadline - time.monotonic(), 0))
            chunk = os.read(self.process.stdout.fileno(), 65536) if ready else b""
            if not chunk:
                pytest.fail("%s\n%s\n%s" % ("a command failed" if ready else "no end after %d s" % BLOCK_SECONDS, text,
                                            timed_output[-4000:]))
            output += chunk
            timed_output += f"[{time.monotonic() - start:.1f} s] {chunk.decode(errors='replace')}"
        return output[:-len(mark)].decode(errors="replace")

    def close(self):
        self.process.kill()
        self.process.wait()


# --- The hosts


@contextlib.contextmanager
def network():
    """The namespaces 10.77.0.1 to 6, around a further one with the bridge."""
    with contextlib.ExitStack() as names:
        def add(name):
            run("ip", "netns", "add", name)
            names.callback(run, "ip", "netns", "delete", name)
            return name

        switch = add(PREFIX + "switch")
        run("ip", "-n", switch, "link", "add", "bridge", "type", "bridge")
        run("ip", "-n", switch, "link", "set", "bridge", "up")
        for number in (*HOSTS, OPERATOR):
            namespace = add("%s-%d" % (PREFIX, number))
            run("ip", "-n", switch, "link", "add", "port%d" % number, "type", "veth", "peer", "name", "eth0",
                "netns", namespace)
            run("ip", "-n", switch, "link", "set", "port%d" % number, "up",
                "master", "bridge")  # check-allow(vocabulary): ip calls it so
            run("ip", "-n", namespace, "address", "add", "10.77.0.%d/24" % number, "dev", "eth0")
            for link in ("lo", "eth0"):
                run("ip", "-n", namespace, "link", "set", link, "up")
        yield


def make_host(work, number):
    """The host's directories and its shell, whose end takes all of its processes along."""
    root = work / str(number)
    for place in ("etc", "var/lib/dpkg", "usr/local", "opt", "tmp/home"):
        (root / place).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    run("cp", "-a", *["/etc/" + name for name in ETC if os.path.exists("/etc/" + name)], root / "etc")
    if number == MONITOR:  # as the package prometheus leaves it
        run("install", "-d", "-o", "prometheus", "-g", "prometheus", root / "var/lib/prometheus")
        run("install", "-D", "-m", "644", "/etc/prometheus/prometheus.yml", root / "etc/prometheus/prometheus.yml")
        shutil.copy("/var/lib/dpkg/status", root / "var/lib/dpkg")
    shell = Shell(["ip", "netns", "exec", "%s-%d" % (PREFIX, number), "unshare", "--mount", "--pid", "--fork",
                   "--kill-child", "--mount-proc", "bash", "-c", HOST_SHELL, "host", root, STAND_INS])
    shell.execute("true")
    (root / "pid").write_text(str(shell.process.pid))
    return shell


def make_operator(work):
    """A shell in a directory that has only the tarball. A builder with a strict umask and another user id made that."""
    home, release = work / "operator", re.search(r"^release=(.*)", PAGE.read_text(), re.MULTILINE)[1]
    home.mkdir()
    for component in ("server", "cli", "client"):
        run("cmake", "--install", BUILD, "--prefix", work / release, "--component", component, "--strip")
    # Compression would only take time, and tar recognises an archive without it.
    run("tar", "-C", work, "--owner=1000", "--mode=go=", "--remove-files", "-cf", home / (release + ".tar.gz"), release)
    return Shell(["ip", "netns", "exec", "%s-%d" % (PREFIX, OPERATOR), "bash", "-eu"], directory=home, environment=dict(
        clean_environment(), PATH="%s:%s" % (STAND_INS, os.environ["PATH"]), HOME=str(home), HOSTS_DIRECTORY=str(work)))


def why_not():
    if ONLY_PROGRAMS:
        return "needs a build to install"
    programs = ("ip", "unshare", "nsenter", "setpriv", "prlimit", "cmake", "curl", "kcat", "prometheus", "promtool",
                "dpkg-query", "systemd-sysusers", "systemd-tmpfiles")
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        return "needs " + ", ".join(missing)
    if os.geteuid() != 0:
        return "needs root, for network namespaces"
    tried = subprocess.run(["ip", "netns", "add", PREFIX + "try"], text=True, capture_output=True, check=False)
    subprocess.run(["ip", "netns", "delete", PREFIX + "try"], capture_output=True, check=False)
    return "network namespaces are not permitted here: " + tried.stderr.strip() if tried.returncode else None


# --- The page


def show_logs(work):
    for path in sorted(work.glob("?/tmp/*.log")):
        print("--- %s\n%s" % (path, "\n".join(path.read_text().splitlines()[-15:])))


def execute(work, operator, hosts):
    last = ""
    for block in read_page():
        begin = time.monotonic()
        if block.is_output:
            assert block.text in last, "line %d" % block.line
        elif block.file:
            assert (work / "operator" / block.file).read_text() == block.text, "line %d" % block.line
        else:
            if block.dead:
                hosts[int(block.dead.split(".")[-1])].close()
            if "cluster/prometheus " in block.text:  # Faster scrapes are all that the test changes.
                operator.execute("sed -i '/scrape_interval/s/15s/1s/' cluster/prometheus/prometheus.yml")
            last = operator.execute(block.text)
            assert ("needs a restart" in last) == ("systemctl restart" in block.text), last
            print("line %3d %5.1f s\n%s" % (block.line, time.monotonic() - begin, last), flush=True)


def owner_and_mode(path):
    return path.stat().st_uid, path.stat().st_mode & 0o777


def check_hosts(work):
    """The broker's user owns its data and secrets, root owns the programs, and no copy of a secret is left."""
    for number in (1, 2, 3, 4):
        root = work / str(number)
        user = re.search(r"^varve:.*", (root / "etc/passwd").read_text(), re.MULTILINE)[0].split(":")
        assert user[6].endswith("nologin"), user
        assert owner_and_mode(root / "var/lib/varve") == (int(user[2]), 0o700)
        for secret in ("broker.key", "admin.password"):
            assert owner_and_mode(root / "etc/varve" / secret) == (int(user[2]), 0o600)
        for path in ("opt/varve", "opt/varve/bin/varved"):
            assert owner_and_mode(root / path) == (0, 0o755)
        assert os.listdir(root / "opt") == ["varve"]
    assert "reload complete" in (work / "1/tmp/varved.log").read_text()
    renewed = work / "operator/cluster/hosts/10.77.0.1/broker.crt"
    assert (work / "1/etc/varve/broker.crt").read_text() == renewed.read_text()
    assert not [path for pattern in ("*.key", "*.password") for path in work.glob("?/tmp/**/" + pattern)]


def install(operator, folder, number, arguments=""):
    """Returns what the folder's script printed on that host, and then its exit code."""
    name = os.path.basename(folder)
    return operator.execute(f"scp -rp {folder} root@10.77.0.{number}:\n"
                            f"ssh root@10.77.0.{number} '{name}/install.sh {arguments}; echo exit $?; rm -r {name}'")


def wait_until_ready(operator: Shell, number: int) -> None:
    def answer() -> str:
        return operator.execute(f"curl -sS --insecure --max-time 10 --write-out ' status %{{http_code}}' "
                                f"https://10.77.0.{number}:9644/readyz || true")

    wait_for(lambda: answer().endswith(" status 200"), f"host {number}", seconds=BLOCK_SECONDS, pause=0.2, seen=answer)


def check_that_the_script_protects_a_host(work, operator):
    own, settings = "cluster/hosts/10.77.0.1", work / "1/etc/varve/varved.yaml"

    def state():
        return {path: path.read_bytes() for path in [*settings.parent.iterdir(), work / "1/tmp/varved.pid"]}

    def refused(folder, words):
        before, said = state(), install(operator, folder, 1)
        assert words in said and said.endswith("exit 1\n") and state() == before, said

    refused("cluster/hosts/10.77.0.2", "this folder is for node 2, but this host is node 1. If that was a mistake")
    operator.execute("varve cluster prepare 10.77.0.1 --dir other")
    refused("other/hosts/10.77.0.1", "the CA of another cluster")
    operator.execute("varve cluster prepare --set no.such_key=1")
    refused(own, "no.such_key")

    settings.write_text(settings.read_text() + "log.level: warn\n")
    operator.execute("varve cluster prepare --set no.such_key= --renew")
    said = install(operator, own, 1)
    assert "stays as it is" in said and said.endswith("exit 0\n") and "log.level" in settings.read_text(), said
    operator.execute("varve cluster prepare --set log.level=warn")
    refused(own, "varved.yaml was edited on this host")

    settings.unlink()
    (work / "operator/cluster/varved.env").write_text("AWS_REGION=eu-west-1\n")
    operator.execute("varve cluster prepare")
    pid, said = (work / "1/tmp/varved.pid").read_text(), install(operator, own, 1)
    assert "needs a restart" in said and (work / "1/tmp/varved.pid").read_text() == pid, said
    assert owner_and_mode(work / "1/etc/varve/varved.env") == (0, 0o600)

    (work / "operator/cluster/varved.env").write_text("VARVE_RECOVERY_RATE=fast\n")
    operator.execute("varve cluster prepare")
    refused(own, "VARVE_RECOVERY_RATE")
    (work / "operator/cluster/varved.env").write_text("VARVE_RECOVERY_RATE='50MiB'\nVARVE_MACHINE=\"a * $b\"\n")
    operator.execute("varve cluster prepare")
    assert install(operator, own, 1).endswith("exit 0\n")
    (work / "operator/cluster/varved.env").unlink()
    operator.execute(f"varve cluster prepare && sed -i 's/$/\\r/' {own}/ca.crt")
    said = install(operator, own, 1)
    assert "needs a restart" in said and not (work / "1/etc/varve/varved.env").exists(), said

    (work / "operator" / own / "varved.yaml").write_text(settings.read_text() + "# edited\n")
    assert "exit 8" in operator.execute("varve cluster prepare --memory-limit 1GiB || echo exit $?")
    refused(own, "varved.yaml.new has changes")
    # A copy that a failed run has left on the host would keep that file after the merge.
    loop = next(block.text for block in read_page() if "--renew" in block.text).split("\n", 1)[1]
    assert "has changes" in operator.execute(f"(set +e\n{loop}) || true")
    assert not list(work.glob("?/tmp/home/10.*/"))

    operator.execute("ssh root@10.77.0.2 'systemctl stop varved'")
    assert install(operator, "cluster/hosts/10.77.0.2", 2, "--no-start").endswith("exit 0\n")
    operator.execute("ssh root@10.77.0.2 '! systemctl is-active varved'")


def check_that_the_script_keeps_another_prometheus_configuration(work, operator):
    etc = work / "5/etc/prometheus"
    shutil.rmtree(etc / "varve")
    (etc / "prometheus.yml").write_text("scrape_configs: []\n")
    said = install(operator, "cluster/prometheus", MONITOR)
    assert "is your own" in said and said.endswith("exit 0\n"), said
    assert (etc / "prometheus.yml").read_text() == "scrape_configs: []\n"
    assert "10.77.0.4:9644" in (etc / "varve/targets.yml").read_text()


def check_that_names_in_etc_hosts_need_no_name_server(work: pathlib.Path, operator: Shell) -> None:
    operator.execute("varve cluster prepare one.test tow.test --dir named")
    for number in (1, 2):
        operator.execute(f"ssh root@10.77.0.{number} 'systemctl stop varved && rm -r /etc/varve /var/lib/varve'")
        (work / f"{number}/etc/hosts").write_text("10.77.0.1 one.test\n10.77.0.2 two.test\n")
        (work / f"{number}/etc/resolv.conf").write_text("nameserver 10.77.0.53\n")  # No host has this address.
    # The first broker waits for a misspelt host until its corrected folder is installed.
    assert install(operator, "named/hosts/one.test", 1).endswith("exit 0\n")
    operator.execute("varve cluster prepare --replace tow.test --with two.test --dir named")
    for number, name in enumerate(("one.test", "two.test"), 1):
        assert install(operator, "named/hosts/" + name, number).endswith("exit 0\n")
    wait_until_ready(operator, 2)


def check_that_only_the_first_installation_of_a_single_host_creates_a_cluster(work, operator):
    operator.execute("varve cluster prepare 10.77.0.1 --dir single")
    operator.execute("ssh root@10.77.0.2 'systemctl stop varved'")
    operator.execute("ssh root@10.77.0.1 'systemctl stop varved && rm -r /etc/varve /var/lib/varve'")
    assert install(operator, "single/hosts/10.77.0.1", 1).endswith("exit 0\n")
    wait_until_ready(operator, 1)
    operator.execute("ssh root@10.77.0.1 'systemctl stop varved && rm -r /var/lib/varve'")
    assert install(operator, "single/hosts/10.77.0.1", 1, "--no-start").endswith("exit 0\n")
    assert not list((work / "1/var/lib/varve").iterdir())


def test_the_commands_of_the_page_work(work, cleanup):
    if reason := why_not():
        pytest.skip(reason)
    work = pathlib.Path(work)
    (work / "srv").mkdir()
    run("install", "-d", "-m", "777", work / "srv/varve")
    cleanup.enter_context(network())
    cleanup.callback(show_logs, work)
    operator = cleanup.enter_context(contextlib.closing(make_operator(work)))
    hosts = {number: cleanup.enter_context(contextlib.closing(make_host(work, number))) for number in HOSTS}
    execute(work, operator, hosts)
    assert "first order" in operator.execute("kcat -F kcat.conf -C -t orders -e -q")
    check_hosts(work)
    check_that_the_script_protects_a_host(work, operator)
    check_that_the_script_keeps_another_prometheus_configuration(work, operator)
    check_that_names_in_etc_hosts_need_no_name_server(work, operator)
    check_that_only_the_first_installation_of_a_single_host_creates_a_cluster(work, operator)
