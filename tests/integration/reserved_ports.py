"""Makes varve_harness and its ports available to the scripts that do not run under pytest."""
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from varve_harness import reserved_ports  # noqa: E402, F401
