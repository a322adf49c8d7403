"""Runs pytest with clients from PyPI in place of Debian's: with_current_python.py REQUIREMENTS PYTEST_ARGUMENT..."""
import os
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "kafka/clients"))
from registry_clients import python  # noqa: E402
from varve_harness import Skip  # noqa: E402

try:
    interpreter = python(pathlib.Path(sys.argv[1]))
except Skip as reason:
    print(f"SKIP: {reason}")
    sys.exit(77)
os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # nameko's plugin would patch the standard library.
os.execv(interpreter, [interpreter, "-B", "-m", "pytest", *sys.argv[2:]])
