"""An ARM64 build under qemu. Emulation keeps the host's memory ordering, so it shows no fault that depends on ARM's."""

import os
import platform
import sys

import pytest
from support import arm64
from support.cases import run
from varve_harness import SOURCE

CHECKSUMS = """#include <string>
#include "common/base/crc32c.cc"
int main() {
  using namespace varve::internal;
  if (!HasHardwareCrc32c() || varve::Crc32c("123456789") != 0xe3069283) return 1;
  for (std::string bytes; bytes.size() < 13'000; bytes += static_cast<char>(bytes.size() * 131))
    if (ExtendCrc32cHardware(7, bytes) != ExtendCrc32cTable(7, bytes)) return 2;
}
"""


@pytest.fixture(scope="module", autouse=True)
def sysroot():
    if platform.machine() != "x86_64":
        pytest.skip("needs an x86-64 host; on ARM64, the default tests cover the architecture")
    arm64.make_sysroot()


@pytest.fixture(scope="module")
def programs():
    return arm64.build_programs()


def test_the_checksum_uses_the_processors_instructions(tmp_path):
    run("clang++", *arm64.COMPILER_FLAGS, "-fuse-ld=mold", "-std=c++20", "-O1", f"-I{SOURCE}", "-xc++", "-",
        "-o", tmp_path / "checksums", input=CHECKSUMS)
    run(*arm64.QEMU, tmp_path / "checksums")


def test_a_data_directory_moves_between_the_architectures(make_cluster, programs):
    cluster = make_cluster(start=False)
    broker, written = cluster[1], []
    native, emulated = broker.program, programs / "varved"
    for turn, (program, end) in enumerate([(emulated, broker.kill), (emulated, broker.kill), (native, broker.kill),
                                           (emulated, broker.stop), (native, broker.stop), (emulated, broker.stop)]):
        broker.program = program
        cluster.start()
        if not written:
            cluster.create_topic("orders")
        records = [f"é{turn}" * size for size in (1, 300, 30_000)]
        cluster.varve("produce", "orders", stdin="\n".join(records))
        written += records
        assert cluster.api.read("orders") == list(enumerate(written))
        assert cluster.varve("consume", "orders", "--group", "kitchen", "-e").split() == records
        end()


def test_both_architectures_share_a_cluster_and_send_a_key_to_the_same_partition(make_cluster, programs):
    cluster = make_cluster(3, start=False)
    cluster[1].program = programs / "varved"
    cluster.start()
    cluster.create_topic("orders", partitions=7, replicas=3)
    keys = [f"schlüssel-{number}-ß" for number in range(20)]
    options = ["produce", "orders", "--key-separator", "="]
    lines = "".join(f"{key}={key}\n" for key in keys)
    cluster.varve(*options, stdin=lines)
    run(programs / "varve", *options, "--server", cluster[1].grpc, input=lines)
    cluster[2].kill()
    partitions = [[value for _, value in cluster.api.read("orders", partition=index)] for index in range(7)]
    assert all(max(values.count(key) for values in partitions) == 2 for key in keys), partitions


def test_the_sample_directories_open(programs):
    samples = [SOURCE / "tests/upgrade/samples_test.py", *sorted(SOURCE.glob("tests/upgrade/level_*_sample_test.py"))]
    run(sys.executable, "-m", "pytest", *samples, env=os.environ | {"VARVED": str(programs / "varved")},
        timeout=1800)
