"""Runs the Debian package's unit, with its sandbox, under systemd in a container. The cases build on each other."""

import pytest
from support.cases import make_packages, wait_for
from support.clean_root import CleanRoot
from support.podman import private_engine
from support.systemd import boot, shell, succeeds, unit


def wait_until_serving():
    def serves():
        assert unit("ActiveState") != "failed"
        return succeeds("varve topic list")

    wait_for(serves, "the broker")


@pytest.fixture(scope="module", autouse=True)
def host_with_the_packages(work):
    with private_engine(work):
        root = CleanRoot(work / "root")
        make_packages(root / "/packages", "--only", "deb", "--name-distribution")
        root.apt("update")
        root.apt("install systemd /packages/varve-server_*.deb /packages/varve-cli_*.deb /packages/libvarve0*.deb")
        (root / "/etc/varve/varved.env").write_text("AWS_EC2_METADATA_DISABLED=true\n")
        boot(root)
        yield


@pytest.fixture(autouse=True)
def journal_for_the_report():
    yield
    print(shell("journalctl --unit=varved --lines=30"))


def test_the_broker_serves_inside_its_sandbox():
    assert unit("ActiveState") == "inactive"
    shell("systemctl enable --now varved")
    wait_until_serving()
    shell("varve topic create kept; varve produce kept record")
    process = f"/proc/{unit('MainPID')}"
    assert shell(f"stat --format=%U {process}") == "varve"
    assert "NoNewPrivs:\t1" in shell(f"cat {process}/status")
    assert shell(f"awk '$5 == \"/\" {{ print $6 }}' {process}/mountinfo").startswith("ro,")


def test_a_reload_and_an_upgrade_leave_the_broker_running():
    before = unit("MainPID")
    shell("systemctl reload varved; dpkg --install /packages/varve-server_*.deb")
    assert shell("varve consume kept -e") == "record"
    assert unit("MainPID") == before


def test_a_killed_broker_is_restarted():
    shell(f"kill -KILL {unit('MainPID')}")
    wait_for(lambda: unit("NRestarts") == "1", "the restart")
    wait_until_serving()
    assert shell("varve consume kept -e") == "record"


def test_a_stop_is_clean_and_a_bad_setting_is_not_retried():
    shell("systemctl stop varved")
    assert (unit("Result"), unit("ExecMainStatus")) == ("success", "0")
    shell("echo 'no_such_setting: 1' >>/etc/varve/varved.yaml; systemctl start varved")
    wait_for(lambda: unit("ActiveState") == "failed", "the failure")
    assert (unit("ExecMainStatus"), unit("NRestarts")) == ("78", "0")
    shell("sed -i /no_such_setting/d /etc/varve/varved.yaml")


def test_removing_the_package_stops_the_broker():
    shell("systemctl start varved")
    wait_until_serving()
    shell("dpkg --remove varve-server")
    assert shell("pidof varved || true") == ""
    assert shell("ls /var/lib/varve")
