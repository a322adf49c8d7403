"""Each C++ program of the last release's manual runs with today's library as before, or says what to add."""
import pathlib
import re
import subprocess

import pytest
from varve_harness import SOURCE, program, reserved_address, run, wait_for
from varve_harness.cluster import ADMIN_PASSWORD

RELEASE = "e01a3b6c"  # 0.8.0
COMPILER = ["c++", "-std=c++20", "-Wall", "-Wextra", "-Werror", "-I", SOURCE / "client/include",
            "-I", SOURCE / "server/testing/include"]
ADVICE = "consumer.Commit(*records, timeout)"
ORDERS = ["tea", "milk", "jam"]
# What the guide's loop needs around it. It ends after the last order.
AROUND_THE_LOOP = """#include <varve/varve.h>
#include <iostream>
using namespace std::chrono_literals;
bool running = true;
void InsertAll(const varve::Records& records) {
  for (const auto& record : records) std::cout << *record.value << "\\n";
  running = records[records.size() - 1].value != "jam";
}
int main() {
  auto client = varve::Client::FromEnvironment();
  LOOP
}"""


class Release:
    """The examples and the manual of the release, which it builds against today's library."""

    def __init__(self, tree):
        self.tree = tree

    def block(self, page, containing):
        blocks = re.findall(r"^```cpp[^\n]*\n(.*?)^```", (self.tree / page).read_text(), re.M | re.S)
        [block] = [each for each in blocks if containing in each]
        return block

    def build(self, name, text, *libraries):
        source = self.tree / "client/examples" / f"{name}.built.cc"
        source.write_text(text)
        client = pathlib.Path(program("CLIENT"))
        run([*COMPILER, "-I", self.tree, source, *libraries, client, f"-Wl,-rpath,{client.parent}",
             "-o", self.tree / name])
        return self.tree / name

    def example(self, path, *libraries):
        return self.build(path.split("/")[0], (self.tree / "client/examples" / f"{path}.cc").read_text(), *libraries)


@pytest.fixture(scope="module")
def old(work):
    tree = work / "release"
    tree.mkdir()
    if subprocess.run(["git", "-C", SOURCE, "archive", "-o", tree / "old.tar", RELEASE, "README.md", "docs/guides",
                       "client/examples"], capture_output=True, check=False).returncode:
        pytest.skip(f"needs commit {RELEASE}; run git fetch --unshallow")
    run(["tar", "-xf", tree / "old.tar", "-C", tree])
    return Release(tree)


@pytest.fixture
def shop(cluster):
    cluster.create_topic("orders", partitions=1)
    cluster.api.produce("orders", ORDERS)
    return cluster


def committed(cluster, group):
    return sum(each.offset for each in cluster.api.call("FetchOffsets", group=group).offsets)


def fails_with_the_advice(cluster, group, *command):
    """Requires that the program is told what to add, and that its group will get every record again."""
    done = subprocess.run(command, env=cluster.cli.environment, capture_output=True, text=True, timeout=120,
                          check=False)
    assert "RECORD_UNFINISHED" in done.stderr and ADVICE in done.stderr, done.stderr
    assert committed(cluster, group) == 0
    return done


def commits_all_and_stops(cluster, group, *command):
    service = cluster.spawn(command, stdout=subprocess.PIPE, text=True)
    wait_for(lambda: committed(cluster, group) == len(ORDERS), "the commit")
    service.terminate()
    output = service.communicate(timeout=60)[0]
    assert service.returncode == 0
    return output


def test_this_file_has_every_program(old):
    pages = [old.tree / "README.md", *sorted((old.tree / "docs/guides").glob("*.md"))]
    assert [page.name for page in pages for _ in re.findall(r"^int main\(", page.read_text(), re.M)] == [
        "README.md", "consuming.md"]
    names = run(["tar", "-tf", old.tree / "old.tar"]).split()
    examples = re.findall(r"^client/examples/(.*)\.cc$", "\n".join(names), re.M)
    assert examples and set(examples) == set(re.findall(r'old\.example\("(.*?)"', pathlib.Path(__file__).read_text()))


def test_the_readmes_program_fails_with_the_advice(old, shop):
    text = old.block("README.md", '"localhost:9640"').replace("localhost:9640", shop.servers)
    done = fails_with_the_advice(shop, "kitchen", old.build("hello", text))
    assert done.returncode == 1 and done.stdout.startswith("0 tea\n")


def test_the_guides_loop_fails_with_the_advice(old, shop):
    text = AROUND_THE_LOOP.replace("LOOP", old.block("docs/guides/consuming.md", "InsertAll(*records);"))
    assert fails_with_the_advice(shop, "billing", old.build("loop", text)).stdout.split() == ORDERS


def test_consume_group_fails_with_the_advice(old, shop):
    done = fails_with_the_advice(shop, "g", old.example("consume_group"), shop.servers, "g", "orders", "3")
    assert done.stdout.endswith("0:2 jam\n3 records\n")


def test_process_once_fails_with_the_advice_and_writes_each_record_once(old, shop):
    file = shop.directory / "copies"
    fails_with_the_advice(shop, "g", old.example("process_once"), shop.servers, "g", "orders", file)
    assert [line.split()[2] for line in file.read_text().splitlines()] == ORDERS


def test_the_guides_service_runs_as_before(old, shop):
    service = old.build("service", old.block("docs/guides/consuming.md", "int main("))
    assert commits_all_and_stops(shop, "billing", service).split() == ORDERS


def test_transform_runs_as_before(old, shop):
    shop.create_topic("shouted", partitions=1)
    commits_all_and_stops(shop, "transform", old.example("transform"), shop.servers, "orders", "shouted", "one")
    assert [value for _, value in shop.api.read("shouted")] == [order.upper() for order in ORDERS]


def test_the_event_loop_runs_as_before(old, shop):
    shop.create_topic("copies", partitions=1)
    copier = old.example("event-loop/main", "-lprometheus-cpp-pull", "-lprometheus-cpp-core")
    commits_all_and_stops(shop, "g", copier, shop.servers, "g", "orders", "copies", reserved_address())
    assert [value for _, value in shop.api.read("copies")] == ORDERS


def test_the_queue_worker_runs_as_before(old, cluster):
    worker = old.example("queue_worker")
    assert run([worker, cluster.servers, "numbers", "0"]) == "the sum is 0\n"
    cluster.varve("queue", "send", "numbers", "1", "39")
    assert run([worker, cluster.servers, "numbers", "2"]) == "the sum is 40\n"


def test_the_programs_without_a_group_run_as_before(old, shop):
    assert "1 records are durable" in run([old.example("produce"), shop.servers, "orders"], "k=bread\n")
    assert "0:3 k=bread\n4 records" in run([old.example("read"), shop.servers, "orders"])
    assert "receive trace=" in run([old.example("tracing"), shop.servers, "orders"])
    assert "deleted shown" in run([old.example("admin"), shop.servers, "shown"])
    assert "account 1: +20" in run([old.example("transaction"), shop.servers, "bookings"])
    shop.create_topic("accounts", partitions=1)
    assert run([old.example("accounts"), shop.servers, "accounts", "anna", "5", "-6"]) == "accepted\nrefused\n"


def test_secure_runs_as_before(old, make_cluster):
    cluster = make_cluster(1, tls=True, login=True)
    command = [old.example("secure"), cluster.servers, cluster.authority.cert, "admin", "frank", "news"]
    assert run(command, environment={"VARVE_PASSWORD": ADMIN_PASSWORD}) == "OK\n"


def test_the_test_cluster_runs_as_before(old):
    library = pathlib.Path(program("TESTING"))
    assert run([old.example("test_cluster", library, f"-Wl,-rpath,{library.parent}")]) == "passed\n"
