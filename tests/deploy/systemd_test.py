"""Runs the Debian package's unit, with its sandbox, under systemd in a container. The cases build on each other."""

import pytest
from support.cases import attempt, make_packages, wait_for
from support.clean_root import CleanRoot
from support.podman import podman, private_engine
from varve_harness import Skip


def shell(script):
    return podman("exec", "host", "sh", "-ec", script).strip()


def unit(name):
    return shell(f"systemctl show varved --value --property={name}")


def wait_until_serving():
    def serves():
        assert unit("ActiveState") != "failed"
        return attempt("podman", "exec", "host", "varve", "topic", "list").returncode == 0

    wait_for(serves, "the broker")


def has_booted():
    if podman("inspect", "--format={{.State.Running}}", "host").strip() != "true":
        raise Skip("needs a machine on which systemd starts in a container: " + podman("logs", "host")[-300:])
    return attempt("podman", "exec", "host", "systemctl", "is-system-running").stdout.strip() in ("running", "degraded")


@pytest.fixture(scope="module", autouse=True)
def host_with_the_packages(work):
    with private_engine(work):
        root = CleanRoot(work / "root")
        make_packages(root / "/packages", "--only", "deb", "--name-distribution")
        root.apt("update")
        root.apt("install systemd /packages/varve-server_*.deb /packages/varve-cli_*.deb /packages/libvarve0*.deb")
        (root / "/etc/varve/varved.env").write_text("AWS_EC2_METADATA_DISABLED=true\n")
        # systemd needs these capabilities to make the unit's namespaces.
        podman("run", "--detach", "--tty", "--name=host", "--network=none", "--systemd=always",
               "--cap-add=SYS_ADMIN,SYS_PTRACE", "--rootfs", root.directory, "/lib/systemd/systemd")
        wait_for(has_booted, "systemd")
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
