"""The overview's findings in Chromium."""
from console_page import Page


def test_a_finding_names_its_broker_and_keeps_the_spelling_of_a_setting(make_cluster, cleanup):
    cluster = make_cluster(3, {"shards": 1}, start=False)
    ending = cluster.authority.broker(days=5)
    cluster[3].use_tls(cluster.authority, ending)
    cluster[3].secure_only_outside()
    cluster.start()
    page = cleanup.enter_context(Page(cluster[1].http))
    page.open("")
    page.see("certificate_expiring")
    causes = page.script("return [...document.querySelectorAll('.finding li')].map((cause) => cause.textContent)")
    assert [cause for cause in causes if cause.startswith("Node 3external.tls.cert")], causes
