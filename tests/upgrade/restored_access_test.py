"""A point from before feature level 13 does not record whether clients had to log in."""
import pathlib
from collections.abc import Callable

from cluster_samples import SMALL_FILES, store_settings, unpack
from varve_harness import Cluster, wait_for

ADMIN = ("admin", "the password of admin")


def sample_with_users(make_cluster: Callable[..., Cluster]) -> Cluster:
    cluster = make_cluster(1, SMALL_FILES, start=False)
    unpack("feature_level_9_access", cluster.directory)
    cluster.configure(store_settings(cluster))
    return cluster


def prepare_restore(cluster: Cluster, point: str | None = None) -> None:
    password = pathlib.Path(cluster.directory, "password")
    password.write_text(ADMIN[1])
    cluster[1].wipe()
    cluster.configure({"restore.url": store_settings(cluster)["object_store.url"], "restore.offset_gap": 0,
                       "restore.point": point, "security.admin_password_file": password})


def check_closed_with_acls(cluster: Cluster) -> None:
    cluster.configure({"security.authentication": "optional", "security.anonymous_rights": "acls"})
    cluster.start()
    admin = cluster.command_line(ADMIN)
    admin.await_success("whoami")
    wait_for(lambda: admin.json("cluster", "describe")["feature_level"] >= 13, "the feature level to rise")
    assert "lacks the right" in cluster.cli.attempt("topic", "create", "mine").stderr
    assert not admin.json("acl", "list", "ANONYMOUS")


def test_a_point_with_users_is_not_restored_open_by_default(make_cluster: Callable[..., Cluster]) -> None:
    cluster = sample_with_users(make_cluster)
    prepare_restore(cluster)
    assert cluster[1].try_start() == 78 and "all data past the users and ACLs" in cluster[1].log()
    check_closed_with_acls(cluster)


def test_a_leftover_setting_gives_no_more_than_a_later_point(make_cluster: Callable[..., Cluster]) -> None:
    cluster = sample_with_users(make_cluster)
    cluster.configure({"security.anonymous_rights": "all"})
    cluster.start()
    old = min(each["point"] for each in cluster.cli.json("backup", "list")["points"])
    wait_for(lambda: "no super user" in cluster.cli.attempt("acl", "deny", "ann", "--topic", "t", "--read").stderr,
             "the upgrade of the access rules")
    cluster.varve("user", "create", "admin", "--super-user", "--password-stdin", stdin=ADMIN[1])
    cluster.command_line(ADMIN).await_success("backup", "now")
    prepare_restore(cluster, old)
    assert cluster[1].try_start() == 78 and "more than a later point gives them" in cluster[1].log()
    check_closed_with_acls(cluster)
