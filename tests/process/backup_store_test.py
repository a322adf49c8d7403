"""The backup in a store that is exchanged, that loses an object, or that a copy of the cluster shares."""
import shutil
from concurrent.futures import ThreadPoolExecutor

from varve_harness import reserved_address, rpc


def values(cluster):
    return [value for _, value in cluster.api.read("orders")]


def test_an_exchanged_store_must_be_adopted_and_a_lost_pack_is_uploaded_again(make_cluster, tmp_path):
    store = tmp_path / "store"
    store.mkdir()
    live = make_cluster(3, {"object_store.url": f"file://{store}", "backup.interval": "0s"})
    live.create_topic("orders")
    live.api.produce("orders", ["first"])
    live.varve("backup", "now")
    store.rename(tmp_path / "former")
    store.mkdir()
    assert "varve backup adopt" in live.cli.attempt("backup", "now").stderr
    assert not list(store.iterdir())
    assert live.cli.json("backup", "adopt")["complete"]

    for pack in store.glob("backup/*/packs/*"):
        pack.unlink()
    assert "damaged" in live.varve("backup", "list")
    live.varve("backup", "now")
    assert [point["complete"] for point in live.cli.json("backup", "list")["points"]] == [True, False]
    live.close()
    assert values(make_cluster(1, {"restore": f"file://{store}", "restore.offset_gap": 0})) == ["first"]


def test_a_restore_asks_for_a_branch_until_the_other_one_is_dropped(make_cluster, tmp_path):
    url = f"file://{tmp_path}"
    live, clone = (make_cluster(1, {"object_store.url": url, "backup.interval": "0s"}, start=start)
                   for start in (True, False))
    live.create_topic("orders")
    live.varve("backup", "now")
    live[1].stop()
    shutil.copytree(live[1].data_dir, clone[1].data_dir, dirs_exist_ok=True)
    for cluster, value in ((live, "original"), (clone, "cloned")):
        cluster.start()
        cluster.api.produce("orders", [value])
        cluster.varve("backup", "now")
    clone.close()
    [branch] = live.cli.json("backup", "list")["other_branches"]

    restored = make_cluster(1, {"restore": url, "restore.offset_gap": 0}, start=False)
    restored[1].launch()
    assert restored[1].await_exit() == 78 and branch["id"] in restored[1].log()
    restored.configure({"restore.branch": branch["id"]})
    restored.start()
    assert values(restored) == ["cloned"]

    assert branch["points"][0] in live.varve("backup", "drop-branch", branch["id"], "--dry-run")
    refusal = live.cli.attempt("backup", "drop-branch", branch["id"]).stderr
    assert "restore point" in refusal and "would be deleted" in refusal and "--yes" in refusal
    live.varve("backup", "drop-branch", branch["id"], "--yes")
    assert values(make_cluster(1, {"restore": url, "restore.offset_gap": 0})) == ["original"]


class ProxyWithoutTheFeature(rpc.grpc.GenericRpcHandler):
    """Renames the required feature, so that the broker lacks it as release 0.2.0 does."""

    def __init__(self, broker):
        self.broker = broker

    def service(self, details):
        def forward(request, context):
            call = self.broker.channel.unary_unary(details.method)
            try:
                return call(request.replace(b"backup_stores", b"backup_future"), timeout=20)
            except rpc.grpc.RpcError as error:
                context.set_trailing_metadata(error.trailing_metadata())
                return context.abort(error.code(), error.details())

        return rpc.grpc.unary_unary_rpc_method_handler(forward)


def test_adopt_and_drop_branch_fail_at_a_broker_that_would_ignore_them(make_cluster, tmp_path):
    address = reserved_address()
    cluster = make_cluster(1, {"object_store.url": f"file://{tmp_path}", "backup.interval": "0s", "advertise": address})
    server = rpc.grpc.server(ThreadPoolExecutor(4), [ProxyWithoutTheFeature(cluster[1])])
    server.add_insecure_port(address)
    server.start()
    cluster.servers = address
    try:
        cluster.varve("backup", "now")
        for command in (["adopt"], ["drop-branch", "1a2b3c4d", "--yes"]):
            refused = cluster.cli.attempt("backup", *command)
            assert refused.returncode != 0 and "is not known here" in refused.stderr
    finally:
        server.stop(None)
