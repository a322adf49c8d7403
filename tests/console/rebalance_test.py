"""The overview in Chromium while one broker leaves and another is in maintenance."""
from console_page import Page


def test_the_overview_shows_who_leaves_and_the_bytes_left(make_cluster, cleanup):
    cluster = make_cluster(4, {"shards": 1})
    page = cleanup.enter_context(Page(cluster[1].http))
    cluster.create_topic("orders", 4)
    for partition in range(4):
        cluster.varve("produce", "orders", "--partition", partition, stdin=("x" * 65535 + "\n") * 64)
    page.open("")
    page.see("4 of 4 brokers answered")
    cluster.varve("cluster", "rebalance", "--rate", "128KiB")
    cluster.varve("broker", "decommission", 4)
    page.see("Rebalancing", "128 KiB/s", "MiB copied", "about ")
    page.rows("moves", lambda rows: rows and all(row[3] == "leaving" for row in rows))
    page.picture("overview-rebalancing")
    cluster.varve("cluster", "rebalance", "--pause")
    cluster.varve("broker", "maintenance", 2, "on")
    page.see("Rebalancing is paused")
    page.rows("brokers", lambda rows: "maintenance" in rows[1][1] and "leaving" in rows[3][1])
    page.picture("overview-paused")
    cluster.varve("broker", "maintenance", 2, "off")
    cluster.varve("cluster", "rebalance", "--resume", "--rate", "off")
    page.until(lambda: "Rebalancing" not in page.text(), "the card to go")
    assert page.script_errors() == []
