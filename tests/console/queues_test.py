"""The pages of queues and policies refuse mistakes, and follow what has changed."""
from typing import Any

from console_api import Api, encode
from console_page import Page, submit
from varve_harness import Cluster, once_per_file, until_file_ends


@once_per_file
def world() -> tuple[Any, Any]:
    cluster = until_file_ends(Cluster(1, {"shards": 1}))
    api = Api(cluster[1])
    api.call("QueueAdminService/CreateVirtualHost", {"virtualHost": "shop"})
    return api, until_file_ends(Page(cluster[1].http))


def create_queue(api: Any, name: str, messages: int = 0, host: str = "/", **fields: Any) -> None:
    api.call("QueueService/CreateQueue", {"virtualHost": host, "queue": name, **fields})
    if messages:
        bodies = [{"body": encode("job")}] * messages
        api.call("QueueService/Send", {"virtualHost": host, "queue": name, "messages": bodies})


def test_a_new_queue_gets_its_dead_letter_queue() -> None:
    api, page = world()
    page.open("queues")
    for dead, arguments, refusal in (
            ("", "max-length=2", "as in x-max-length"), ("jobs", "", "its own dead-letter queue"),
            ("", "x-dead-letter-exchange=typo", "no dead-letter exchange typo"),
            ("", "x-dead-letter-exchange=\nx-dead-letter-routing-key=typo", "queue typo does not exist"),
            ("jobs.dead", "x-dead-letter-exchange=amq.topic", "Give either"),
            ("jobs.dead", "x-max-priority=many", "Invalid arg")):
        page.press("Create queue")
        for label, value in (("Name", "jobs"), ("Dead-letter queue", dead), ("Arguments", arguments)):
            page.fill(label, value)
        page.press("Create")
        page.see_in_dialog(refusal)
        page.press("Cancel")
    assert api.call("QueueService/ListQueues")["queues"] == []
    submit(page, "Create queue", "Create", Name="jobs", Dead="jobs.dead")
    page.see("Created its dead-letter queue jobs.dead")
    assert api.call("QueueService/DescribeQueue", {"queue": "jobs"})["queue"]["arguments"] == {
        "x-dead-letter-exchange": {"text": ""}, "x-dead-letter-routing-key": {"text": "jobs.dead"}}
    page.press("jobs.dead")
    page.until(lambda: page.driver.title.startswith("jobs.dead"), "the dead-letter queue's page")
    page.press("Delete")
    page.see_in_dialog("It is the dead-letter queue of jobs,")
    page.picture("queue-delete")


def test_a_queues_page_follows_a_purge_and_a_deletion() -> None:
    api, page = world()
    create_queue(api, "mail", 2, "shop")
    page.open("queues/mail?vhost=shop")
    page.press("Peek")
    page.rows("messages")
    page.press("Delete")
    page.see_in_dialog("mail in the virtual host shop with 2 messages")
    page.press("Cancel")
    page.press("Purge")
    page.see_in_dialog("mail in the virtual host shop")
    page.press("Purge queue")
    page.see("No message is ready")
    api.call("QueueService/DeleteQueue", {"virtualHost": "shop", "queue": "mail"})
    page.poll_now()
    page.until(lambda: "Publish a message" not in page.text(), "the buttons to go")


def test_a_redrive_that_leaves_messages_is_no_success() -> None:
    api, page = world()
    create_queue(api, "full.dead", 5)
    create_queue(api, "full", arguments={"x-max-length": {"integer": 2}})
    page.open("queues/full.dead")
    page.press("Redrive")
    page.fill("To the queue", "full")
    page.press("Redrive")
    page.see_in_dialog("stayed, and 2 moved")


def test_the_virtual_host_stays_chosen_and_its_queues_fit_a_phone() -> None:
    api, page = world()
    create_queue(api, "invoices.nightly_export", 3, "shop")
    page.open("queues?vhost=shop")
    page.rows("queues")
    page.press("Topics")
    page.see("No topics yet")
    page.press("Queues")
    page.picture("queues-chosen")
    with page.on_a_phone():
        page.rows("queues", lambda rows: [row[0] for row in rows] == ["invoices.nightly_export"])
        assert page.script("return document.documentElement.scrollWidth <= innerWidth")


def test_a_policy_needs_a_pattern_and_keeps_its_list() -> None:
    api, page = world()
    page.open("policies?vhost=shop")
    page.press("Set policy")
    page.fill("Name", "everything")
    page.fill("Definition", "max-length=2")
    page.press("Save")
    page.see_in_dialog("The pattern is empty")
    page.press("Cancel")
    definition = {"ha-mode": {"text": "nodes"}, "ha-params": {"array": {"values": [{"text": "a"}, {"text": "b"}]}}}
    policy = {"virtualHost": "shop", "name": "old", "pattern": "^old", "definition": definition}
    api.call("QueueAdminService/SetPolicy", {"policy": policy, "keepUnknownKeys": True})
    page.poll_now()
    submit(page, "Edit", "Save", Priority=3)
    (stored,) = api.call("QueueAdminService/ListPolicies", {"virtualHost": "shop"})["policies"]
    assert (stored["priority"], stored["definition"]) == (3, definition)
    submit(page, "Edit", "Save", Definition='ha-mode=nodes\nha-params=["c"]')
    page.see('ha-params: ["c"]')


def test_a_policy_that_drops_messages_shows_the_preview_and_asks() -> None:
    api, page = world()
    host = {"virtualHost": "payments"}
    api.call("QueueAdminService/CreateVirtualHost", host)
    for name in ("pay.a", "prepay.c"):
        create_queue(api, name, 10, "payments", classicByDefault=True)

    def ready() -> list[int]:
        return [int(each["statistics"]["ready"]) for each in api.call("QueueService/ListQueues", host)["queues"]]

    page.open("policies?vhost=payments")
    page.press("Set policy")
    for label, value in (("Name", "tight"), ("Pattern", "pay"), ("Definition", "max-length=2")):
        page.fill(label, value)
    page.press("Save")
    page.see_in_dialog("This drops 16 messages", 'prepay.c: policy "tight" wins; it drops 8 of 10', "Save anyway")
    page.picture("policy-preview")
    page.fill("Pattern", "^pay")
    page.until(lambda: "anyway" not in page.dialog(), "the edit to discard the preview")
    page.press("Save")
    page.see_in_dialog("This drops 8 messages")
    assert ready() == [10, 10]
    page.press("Save anyway")
    page.see("Created the policy tight")
    assert ready() == [2, 10]

    submit(page, "Set policy", "Save", Name="wide", Pattern="pre", Priority=1, Definition="max-length=99")
    submit(page, "Set policy", "Save", Name="hidden", Pattern="pre", Definition="max-length=1")
    page.see('wins for no queue: policy "wide" outranks it')
    page.press("Delete: Delete wide")
    page.press("Delete policy")
    page.see_in_dialog("This drops 9 messages", 'policy "hidden" wins in place of "wide"')
    assert ready() == [2, 10]
    page.press("Delete policy anyway")
    page.see("Deleted the policy wide")
    assert ready() == [2, 1]


def test_an_operator_policy_is_listed_credited_and_changed() -> None:
    api, page = world()
    create_queue(api, "capped")
    for operator, key in ((False, "message-ttl"), (True, "max-length")):
        policy = {"name": "cap", "pattern": "^capped$", "applyTo": "queues", "definition": {key: {"integer": 9000}}}
        api.call("QueueAdminService/SetPolicy", {"policy": policy, "operatorPolicy": operator})
    page.open("queues/capped")
    page.see("Operator policy\ncap", "Both policies combined\n{max-length: 9000, message-ttl: 9000}")
    page.open("policies")
    page.rows("policies", lambda rows: [row[0] for row in rows] == ["cap", "cap operator policy"])
    page.picture("operator-policy")
    page.fill("Filter policies", "operator")
    page.rows("policies", lambda rows: len(rows) == 1)
    submit(page, "Edit", "Save", Priority=4)
    page.see("Replaced the operator policy cap")
    submit(page, "Delete", "Delete policy")
    listed = api.call("QueueAdminService/ListPolicies")
    assert ([each["priority"] for each in listed["policies"]], listed["operatorPolicies"]) == ([0], [])
    assert page.script_errors() == []
