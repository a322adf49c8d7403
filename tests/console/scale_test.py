"""The console with a real topic of 10,000 partitions."""
from console_api import Api, encode
from console_page import Page
from varve_harness import Cluster


def test_ten_thousand_partitions_are_listed_searched_and_read():
    with Cluster() as cluster, Page(cluster.brokers[1].http) as page:
        api = Api(cluster.brokers[1])
        api.call("TopicService/CreateTopic", {"name": "wide", "partitions": 10_000})
        items = [{"partition": number, "records": {"records": [{"value": encode(f"in partition {number}.")}]}}
                 for number in range(0, 10_000, 9)]
        assert not any("error" in result for result in
                       api.call("LogService/Produce", {"topic": "wide", "items": items})["results"])
        page.open("topics/wide/partitions")
        assert len(page.rows("partitions")) == 50
        page.press("Last")
        page.see("9,951–10,000 of 10,000")
        page.picture("wide-partitions")
        page.press("Check all replicas")
        page.fill("Filter", "7777")
        page.rows("partitions", lambda rows: [row[:2] for row in rows] == [["7777", "in sync"]])
        page.open("topics/wide/records?filter=partition 9999.")
        page.see("1 found", f"read {len(items):,} of {len(items):,} offsets")
        page.open("topics")
        page.see(f"{len(items):,} records")
        assert page.script_errors() == []
