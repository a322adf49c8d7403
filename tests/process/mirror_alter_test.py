"""The command line of `varve mirror alter` and `promote --exclude`."""
import concurrent.futures

from varve_harness import wait_for


def test_a_mirror_changes_its_options_but_not_its_source(make_cluster):
    source, other, copy = clusters = [make_cluster(start=False) for _ in range(3)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda each: each.start(), clusters))
    for topic in ("orders", "heartbeats"):
        source.create_topic(topic)
        source.api.produce(topic, ["first"])
    copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", ".*", "--exclude", "heartbeats",
               "--groups", "billing", "--no-acls", "--max-rate", "1MiB", "--wait")

    def spec():
        return copy.cli.json("mirror", "describe", "old")["spec"]

    before = spec()
    for addresses in (other.bootstrap, f"{source.bootstrap},{other.bootstrap}"):
        refused = copy.cli.attempt("mirror", "alter", "old", "--from", addresses)
        assert refused.returncode == 1 and f"{other.bootstrap} belongs to cluster" in refused.stderr
    for bad in ([], ["--topics", ""], ["--acls", "--no-acls"], ["--groups", "("]):
        copy.varve("mirror", "alter", "old", *bad, code=2)
    assert spec() == before

    by_name = source.bootstrap.replace("127.0.0.1", "localhost")
    copy.varve("mirror", "alter", "old", "--from", by_name, "--no-exclude", "--acls", "--max-rate", "0")
    assert spec() == before | {"servers": [by_name], "exclude_topics": "", "skip_acls": False,
                               "max_bytes_per_second": 0}
    source.api.produce("orders", ["second"])
    assert copy.cli.json("mirror", "promote", "old", "--exclude", "heart.*")["topics"] == ["orders"]
    assert copy.api.read("orders") == [(0, "first"), (1, "second")]
    assert "--keep-topics" in copy.cli.attempt("mirror", "alter", "old", "--exclude", "heartbeats").stderr
    copy.varve("mirror", "alter", "old", "--exclude", "heartbeats", "--keep-topics")
    source.api.produce("heartbeats", ["left behind"])
    copy.varve("mirror", "delete", "old")


def test_a_change_that_waits_for_a_slow_source_is_sent_once(make_cluster):
    """A second copy would race with the first, and report a failure although the change was made."""
    source, copy = make_cluster(), make_cluster(2)
    for topic in ("orders", "payments"):
        source.create_topic(topic)
    copy.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", ".*", "--wait")
    copy.varve("mirror", "promote", "old")
    source[1].freeze()
    sent = {}
    changes = {"AlterMirror": ("alter", "old", "--exclude", "orders"), "DeleteMirror": ("delete", "old")}
    for method, words in changes.items():
        assert copy.cli.attempt("mirror", *words, "--timeout", "3s").returncode != 0
        # A broker counts a request when it answers it, which may be after the client has given up.
        wait_for(lambda: not any(broker.metric("varve_requests_in_flight") for broker in copy), "the answers")
        sent[method] = sum(broker.metric("varve_requests_total", method=f"varve.v1.MirrorService/{method}")
                           for broker in copy)
    source[1].thaw()
    assert sent == {"AlterMirror": 1, "DeleteMirror": 1}
