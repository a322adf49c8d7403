"""The timeline in Chromium."""
from console_page import Page
from varve_harness import ADMIN_PASSWORD, wait_for

HOSTILE = '<img src=x onerror="document.title=1">\u202e/?#%\n' + "w" * 150
SHOWN = HOSTILE.replace("\u202e", "\\u202e").replace("\n", "\\n")


def names(rows):
    return {row[3] for row in rows}


def log_in(page, user, password):
    page.fill("User", user)
    page.fill("Password", password)
    page.press("Log in")


def test_the_timeline_shows_an_incident_and_keeps_names_as_text(make_cluster, cleanup):
    cluster = make_cluster(3, {"shards": 1})
    page = cleanup.enter_context(Page(cluster[1].http))
    cluster.create_topic("orders", 12)
    cluster.varve("queue", "create", "jobs")
    cluster.api.call("Heartbeat", group=HOSTILE, member=HOSTILE, session=1, subscription={"pattern": "orders"})
    page.open("events")
    page.fill("Filter events", "onerror")
    page.rows("events", lambda rows: rows and all(SHOWN in row[2] for row in rows))
    assert page.script("return document.querySelectorAll('main img').length") == 0
    page.press("group <img")
    page.see("Members")
    page.rows("events", lambda rows: names(rows) == {"group_rebalance"})
    page.picture("events-group")

    page.open("queues/jobs")
    page.rows("events", lambda rows: rows and all("@queues/" in row[2] for row in rows))
    page.open("topics/orders/events")
    page.rows("events", lambda rows: "topic_created" in names(rows) and all("orders" in row[2] for row in rows))
    page.find("summary", "").click()
    page.see("term=")
    page.picture("events-topic")

    cluster[3].freeze()
    page.open("events")
    page.see("Broker 3 did not answer", "broker_silent", "started last")
    page.picture("events")
    page.choose("From level", "Warning")
    page.rows("events", lambda rows: "condition_began" in names(rows) and "leader_elected" not in names(rows))
    assert page.driver.current_url.endswith("level=warn")
    assert page.script_errors() == []


def test_rights_decide_what_is_shown_also_on_a_suspended_broker(make_cluster, cleanup):
    cluster = make_cluster(3, {"shards": 1}, login=True, cuttable=True)
    page = cleanup.enter_context(Page(cluster[1].http))
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="a long password\n")
    cluster.varve("acl", "allow", "ann", "--describe", "--topic", "mine")
    for name in ("secret", "mine"):
        cluster.create_topic(name)
    page.open("events")
    log_in(page, "ann", "a long password")
    assert all("mine" in row[2] and "secret" not in row[2] for row in page.rows("events"))

    cluster.isolate(1)
    wait_for(lambda: cluster[1].http_get("/readyz")[0] == 503, "the suspension", pause=0.3)
    page.see("cut off")
    page.driver.refresh()
    page.press("Log in as an operator")
    log_in(page, "admin", ADMIN_PASSWORD)
    page.see("broker_suspended", "Broker 2 did not answer")
    page.picture("events-suspended")
    assert page.script_errors() == []
