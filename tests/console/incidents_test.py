"""The console shows the backup's age and a failed disk, is honest during a failover, and takes certificates."""
import pathlib
import re
import shutil
from typing import Any

import pytest
from console_api import Api
from console_page import Page
from varve_harness import once_per_file, program, run, until_file_ends, wait_for
from varve_harness.certificates import Pair, openssl


@once_per_file
def browser() -> Any:
    return until_file_ends(Page(""))


def open_at(broker: Any, route: str) -> Any:
    page = browser()
    page.open(route, f"http://{broker.http}")
    return page


def test_the_overview_shows_the_age_of_the_backup(make_cluster: Any, tmp_path: pathlib.Path) -> None:
    cluster = make_cluster(1, {"shards": 1, "object_store.url": f"file://{tmp_path}", "backup.interval": "0s"})
    page = open_at(cluster[1], "")
    page.see("Newest restore point", "None yet")
    cluster.varve("backup", "now")
    page.poll_now()
    page.until(lambda: re.search(r"Newest restore point\s+[\d.]+ (ms|s|min)[^,\n]* ago\n", page.text()), "its age")
    page.picture("overview-backup")


def test_the_overview_names_a_failed_disk(make_cluster: Any) -> None:
    cluster = make_cluster(3, {"shards": 1}, start=False)
    failed = cluster.directory / "failed"
    cluster[3].environment |= {"LD_PRELOAD": program("FAULTY_MACHINE"), "DISK_FAILS_WITH": str(failed),
                               "ASAN_OPTIONS": "verify_asan_link_order=0"}
    cluster.start()
    cluster.create_topic("t", replicas=3)
    cluster.api.move_leader("t", 1)
    failed.touch()
    cluster.api.produce("t", ["v"])
    page = open_at(cluster[1], "")
    page.see("disk_failed", "Input/output error", "Replace the disk")
    page.rows("brokers", lambda rows: ["disk failed" in row[1] for row in rows] == [False, False, True])
    assert "Healthy" not in page.text()
    page.picture("overview-failed-disk")
    cluster[3].kill()


def test_a_change_during_a_failover_is_reported_as_what_it_is(make_cluster: Any) -> None:
    cluster = make_cluster(3, {"shards": 1})
    cluster.await_healthy()
    controller = cluster[cluster.api.call("GetCluster").controller_node]
    own = next(broker for broker in cluster if broker is not controller)
    page = open_at(own, "topics")

    def toast() -> str:
        return str(page.script("return document.querySelector('.toasts').innerText"))

    def create_while(frozen: Any, topic: str) -> None:
        page.press("Create topic")
        page.fill("Name", topic)
        frozen.freeze()
        page.press("Create")
        page.until(lambda: "Working" in page.dialog() or toast(), "the request to leave")
        frozen.kill()
        page.until(lambda: "Working" not in page.dialog(), "its end")

    create_while(controller, "first")
    controller.start()
    if page.dialog():  # The request had reached the former controller.
        assert "may have been made" in page.dialog() and not toast()
    else:
        wait_for(lambda: "first" in Api(own).topics(), "the topic")

    page.open("topics", f"http://{own.http}")
    page.driver.refresh()
    create_while(own, "second")
    page.see_in_dialog("does not answer", "The change may have been made")
    assert not toast()
    page.picture("change-during-failover")


def home_with(certificate: Pair, home: pathlib.Path) -> pathlib.Path:
    """A home directory in which Chromium finds the certificate."""
    if not shutil.which("pk12util"):
        pytest.skip("needs libnss3-tools")
    store, bundle = home / ".pki/nssdb", home / "client.p12"
    store.mkdir(parents=True)
    openssl("pkcs12", "-export", "-in", certificate.cert, "-inkey", certificate.key, "-passout", "pass:",
            "-out", bundle)
    run(["certutil", "-N", "--empty-password", "-d", f"sql:{store}"])
    run(["pk12util", "-i", bundle, "-W", "", "-d", f"sql:{store}"])
    return home


def test_a_certificate_logs_in_with_its_users_rights(make_cluster: Any, tmp_path: pathlib.Path) -> None:
    cluster = make_cluster(1, {"shards": 1}, tls=True, login=True)
    cluster.varve("topic", "create", "open", "closed")
    cluster.varve("user", "create", "reader", "--no-password")
    cluster.varve("acl", "allow", "reader", "--topic", "open", "--read")
    with Page(cluster[1].http, home_with(cluster.authority.client("reader"), tmp_path)) as page:
        page.open("topics", f"https://{cluster[1].http}")
        assert [row[0] for row in page.rows("topics")] == ["open"]
        page.see("reader")
        assert "Log out" not in page.text() and "Change password" not in page.text()
        page.picture("certificate-login")
        cluster.varve("user", "delete", "reader", "--yes")
        page.poll_now()
        page.see("The broker no longer accepts your login")
