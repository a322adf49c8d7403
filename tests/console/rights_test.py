"""What the console tells about rights and logins, and what it shows to a user with few rights."""
from typing import Any

from console_api import Api
from console_page import Page, submit
from secure_cluster import SecureCluster, password_of
from varve_harness import once_per_file, until_file_ends


@once_per_file
def world() -> tuple[Any, Any, Any]:
    cluster = until_file_ends(SecureCluster(settings={"shards": 1}))
    return cluster, Api(cluster[1], "admin", password_of("admin")), until_file_ends(Page(cluster[1].http))


def log_in(page: Any, user: str) -> None:
    page.open("")
    page.script("sessionStorage.clear()")
    page.driver.refresh()
    page.fill("User", user)
    assert "no longer accepts" not in page.text()
    page.fill("Password", password_of(user))
    page.tick("Stay logged in")
    page.press("Log in")
    page.see("Log out")


def test_a_users_rights_include_permissions_and_the_acls_of_everybody() -> None:
    cluster, api, page = world()
    cluster.add_user("bob", ("Read", "topic", "own"))
    cluster.add_user("bobby", ("Read", "topic", "other"))
    cluster.admin("acl", "allow", "*", "--topic", "shared", "--read")
    for user in ("bob", "bobby"):
        api.call("SecurityService/AlterPermission", {"permission": {"user": user, "read": "^jobs"}})
    api.call("SecurityService/AlterUser", {"user": "bob", "setTags": {"tags": ["policymaker"]}})
    log_in(page, "admin")
    page.open("access")
    page.press("Show rights")
    assert [(row[0], row[4]) for row in page.rows("ACLs")] == [("*", "shared"), ("bob", "own")]
    assert page.rows("permissions") == [["bob", "/", "queues and exchanges", "nothing", "nothing", "^jobs"]]
    page.see("policymaker")
    page.picture("rights")


def test_an_acl_that_would_match_nothing_is_refused() -> None:
    cluster, api, page = world()
    before = api.call("SecurityService/ListAcls")["acls"]
    log_in(page, "admin")
    for name, prefixed, cause in (("sec*", False, "only the whole name * is a wildcard"), ("*", True, "is no prefix"),
                                  ("orders ", False, "begins or ends with a space"), ("a,b", False, "match no topic")):
        page.open("access/acls")
        page.press("Add ACL")
        page.fill("User", "admin")
        page.fill("Name", name)
        if prefixed:
            page.tick("Also every name")
        page.press("Add")
        page.see_in_dialog(cause)
        cluster.varve("acl", "deny", "admin", "--topic-prefix" if prefixed else "--topic", name, "--read", code=2)
    page.picture("acl-refused")
    page.choose("Resource", "Transactional id")
    assert page.find("select", "Operation").text.split() == ["Write", "Describe", "All"]
    assert api.call("SecurityService/ListAcls")["acls"] == before


def test_closing_a_connection_names_its_user() -> None:
    cluster, _, page = world()
    cluster.add_user("till", ("Read", "topic", "own"))
    log_in(page, "admin")
    with cluster.connect("till"):
        page.open("clients?q=till")
        page.rows("connections", lambda rows: len(rows) == 1)
        page.press("Close")
        page.see_in_dialog("User\ntill")
        page.picture("close-connection")


def test_an_ordinary_user_is_not_told_that_hidden_things_do_not_exist() -> None:
    cluster, api, page = world()
    cluster.add_user("ann", ("Read", "topic", "own"))
    cluster.create_topics("secret")
    policy = {"name": "secret", "pattern": "^s", "definition": {"max-length": {"integer": 9}}}
    api.call("QueueAdminService/SetPolicy", {"policy": policy})
    log_in(page, "ann")
    page.see("The overview needs Describe on the cluster")
    assert not page.script("return document.querySelector('[role=alert]')")
    page.picture("ordinary-user")
    for section in ("topics", "groups", "transactions", "queues", "consumers"):
        page.open(section)
        page.see(f"No {section} to show", "that this user may describe")
    page.open("policies")
    page.see("lacks the right")
    assert "No policies" not in page.text()


def test_a_user_changes_its_password_and_learns_why_its_login_ended() -> None:
    cluster, api, page = world()
    cluster.add_user("eve", ("Read", "topic", "own"))
    log_in(page, "eve")
    page.press("Change password")
    page.fill("New password", "second")
    page.fill("Repeat it", "secnod")
    page.press("Change password")
    page.see_in_dialog("The two passwords differ")
    page.press("Cancel")
    submit(page, "Change password", "Change password", New="second", Repeat="second")
    page.see("Changed your password")
    assert Api(cluster[1], "eve", "second").call("SecurityService/WhoAmI")["user"] == "eve"
    page.driver.refresh()
    page.see("Log out")
    api.call("SecurityService/AlterUser", {"user": "eve", "setPassword": "third"})
    page.poll_now()
    page.see("Log in to varve", "no longer accepts your login")
    page.picture("login-lost")
    assert page.script_errors() == []
