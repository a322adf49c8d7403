"""The payment service of the guide to keys."""
import re
import subprocess
import sys

from client_steps import package_environment
from varve_harness import SOURCE, run, wait_for

EXAMPLE = SOURCE / "client/python/examples/payments.py"
GUIDE = (SOURCE / "docs/guides/keys.md").read_text()


def test_a_repeated_payment_counts_once_and_a_new_worker_continues_the_balance(cluster):
    command = [sys.executable, EXAMPLE, cluster.servers]

    def payments(*arguments):
        return run([*command, *arguments], environment=package_environment())

    def work_until(balance):
        worker = cluster.spawn([*command, "work", "worker-1"], env=package_environment(), stderr=subprocess.STDOUT)
        wait_for(lambda: f"balance: {balance}\n" in payments("show", "anna"), f"the balance {balance}", 60)
        worker.terminate()
        assert worker.wait(60) == 0

    for line in re.search("```sh\n(.*?)```", GUIDE, re.DOTALL)[1].splitlines():
        cluster.varve(*line.split()[1:])
    assert [payments("pay", "p-1", "anna", 500) for _ in range(2)] == ["stored at offset 0\n", "repeated at offset 0\n"]
    work_until(500)
    payments("pay", "p-2", "anna", -120)
    work_until(380)
    assert payments("show", "anna") == "balance: 380\nlast payments: [500, -120]\n"


def test_the_guide_quotes_the_example():
    quoted = "".join(re.findall("```python\n(.*?)```", GUIDE, re.DOTALL)).splitlines()
    assert set(map(str.strip, quoted)) <= set(map(str.strip, EXAMPLE.read_text().splitlines()))
