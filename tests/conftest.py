"""Gives every pytest file below this folder the fixtures of varve_harness."""
pytest_plugins = ["varve_harness.plugin"]
