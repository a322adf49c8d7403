"""Real brokers for tests with Kafka clients.

A test script defines functions named test_* and ends with `main(globals())`. Run it with Debian's
Python, which has the clients:

    /usr/bin/python3 tests/kafka/NAME_test.py VARVED VARVE HISTORY_CHECK [PART_OF_A_TEST_NAME]
"""
import pathlib
import sys
import time
import traceback

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "support"))
import varve_harness  # noqa: E402
from varve_harness import SOURCE, Skip, reserved_ports, run, wait_for  # noqa: E402, F401

sys.path.insert(0, str(SOURCE / "tests/integration"))


class Cluster(varve_harness.Cluster):
    """A cluster of the programs in the script's arguments, without the AMQP listener."""

    def __init__(self, size=1, settings=None, start=True):
        super().__init__(size, {"amqp.address": "off", **(settings or {})}, start, varved=sys.argv[1],
                         varve=sys.argv[2])

    def varve(self, *arguments, stdin=None, code=0):
        """Runs the command line in this process's environment, where a script may have put a login."""
        return run([sys.argv[2], *arguments, "--server", self.servers], stdin, code)


def main(names):
    """Runs the test_* functions among `names` and prints the summary that scripts/test reads."""
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    wanted = sys.argv[4] if len(sys.argv) > 4 else ""
    passed = failed = skipped = 0
    for name, test in list(names.items()):
        if not name.startswith("test_") or wanted not in name:
            continue
        began = time.monotonic()
        try:
            test()
            passed += 1
            print(f"ok: {name} ({time.monotonic() - began:.1f} s)", flush=True)
        except Skip as reason:
            skipped += 1
            print(f"SKIP: {name}: {reason}", flush=True)
        except Exception as error:
            failed += 1
            traceback.print_exc()
            print(f"FAIL: {name}: {repr(error)[:200]}", flush=True)
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    sys.exit(1 if failed or not passed + skipped else 0)
