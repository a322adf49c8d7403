"""Follows docs/operations/deploy.md on one host with a real systemd. The cases build on each other.

The operator works on the same host, so ssh and scp are shell functions.
"""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.cases import provide_tarball, run, wait_for
from support.chart import examples
from support.clean_root import PATH, CleanRoot
from support.podman import podman, private_engine
from support.systemd import boot, shell, succeeds, unit

HOST = "10.77.0.1"
BLOCKS = examples("sh run", "deploy.md")
RELEASE, UNPACK, EXPORT = BLOCKS[0].splitlines()[:3]
OPERATOR = f"""cd /operator; umask 022; {RELEASE}; {EXPORT}
scp() {{ cp "${{@:1:$#-1}}" /root; }}
ssh() {{ env -i --chdir=/root PATH={PATH} AWS_EC2_METADATA_DISABLED=true sh -c "$2"; }}
"""


def operate(commands: str) -> str:
    return shell(OPERATOR + commands)


def install(arguments: str, block: str = BLOCKS[0]) -> str:
    """Runs 'cluster prepare' with these arguments, and then the block's loop over the hosts."""
    (loop,) = re.findall(r"(?ms)^for host .*?^done$", block)
    return operate(f"varve cluster prepare {arguments}\n{loop}")


def block_with(words: str) -> str:
    return next(block for block in BLOCKS if words in block)


def wait_until_healthy() -> None:
    wait_for(lambda: succeeds(OPERATOR + "varve doctor"), "a healthy cluster",
             seen=lambda: operate("varve doctor 2>&1 || true"))


@pytest.fixture(scope="module", autouse=True)
def host_with_the_tarball(work: Path) -> Iterator[None]:
    with private_engine(work):
        root = CleanRoot(work / "root")
        provide_tarball(root / "/operator")
        root.apt("update")
        root.apt("install systemd curl")
        boot(root)
        process = podman("inspect", "--format={{.State.Pid}}", "host").strip()
        run("nsenter", "--net", "--target", process, "ip", "address", "add", f"{HOST}/32", "dev", "lo")
        operate(f"{UNPACK}; mkdir cluster; echo AWS_EC2_METADATA_DISABLED=true >cluster/varved.env")
        yield


@pytest.fixture(autouse=True)
def journal_for_the_report() -> Iterator[None]:
    yield
    print(shell("journalctl --unit=varved --lines=30"))


def test_a_corrected_installation_starts_at_once_after_systemd_has_given_up() -> None:
    install("10.77.0.9")
    wait_for(lambda: unit("ActiveState") == "failed", "the last attempt", seconds=300)
    assert not succeeds("systemctl start varved")
    assert "Node 1 is starting" in install(f"--replace 10.77.0.9 --with {HOST}")
    wait_until_healthy()
    assert (unit("UnitFileState"), unit("NRestarts")) == ("enabled", "0")
    assert shell(f"stat --format=%U /proc/{unit('MainPID')}") == "varve"
    operate(block_with("varve user create orders") + "varve produce orders record")


def test_renewed_certificates_need_no_restart() -> None:
    before = unit("MainPID")
    assert "needs a restart" not in install("--renew", block_with("--renew"))
    wait_for(lambda: "reload complete" in shell("journalctl --unit=varved"), "the reload")
    operate(f"cmp cluster/hosts/{HOST}/broker.crt /etc/varve/broker.crt")
    assert operate("varve consume orders -e") == "record"
    assert unit("MainPID") == before


def test_a_changed_setting_acts_after_the_restart() -> None:
    before = unit("MainPID")
    shell("install --directory --owner=varve --group=varve /srv/varve")
    assert "needs a restart" in install("--backup file:///srv/varve")
    assert unit("MainPID") == before
    shell("systemctl restart varved")
    wait_for(lambda: succeeds(OPERATOR + "varve backup now"), "a restore point")
    assert operate("varve consume orders -e") == "record"


def test_only_their_owners_can_read_records_and_secrets() -> None:
    for directory in "/var/lib/varve", "/srv/varve":
        assert shell(f"find {directory} -type f")
        assert shell(f"find {directory} -mindepth 1 '(' -perm /077 -o ! -user varve ')' -ls") == ""
    assert shell("stat --format='%U %a' /var/lib/varve /etc/varve/{broker.key,admin.password,varved.env}"
                 ).splitlines() == ["varve 700", "varve 600", "varve 600", "root 600"]
    secrets = "'(' -name '*.key' -o -name '*.password' -o -name '*.env' ')'"
    assert set(shell(f"find /operator/cluster {secrets} -printf '%m\\n'").split()) == {"600"}
    assert shell(f"find /root {secrets}") == ""


def test_a_broker_that_waits_for_a_misspelt_host_takes_the_correction_at_once() -> None:
    def install_the_first(arguments: str, missing: str) -> None:
        operate(f"varve cluster prepare {arguments}; cluster/hosts/{HOST}/install.sh")
        wait_for(lambda: missing in shell(f"journalctl _PID={unit('MainPID')} --priority=info | grep -i wait || true"),
                 f"the broker to name {missing}")

    operate("systemctl stop varved; mv cluster/varved.env .; rm -r cluster /etc/varve /var/lib/varve\n"
            "mkdir cluster; mv varved.env cluster")
    install_the_first(f"{HOST} 10.77.0.22", "10.77.0.22:9641")
    install_the_first("--replace 10.77.0.22 --with 10.77.0.2", "10.77.0.2:9641")
