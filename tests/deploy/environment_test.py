"""Settings from environment variables, which is how the image and the chart configure a broker."""

import re

import pytest
import yaml
from support.cases import attempt, run
from varve_harness import SOURCE, program


@pytest.fixture(scope="module", name="varved")
def varved_program():
    return program("VARVED")


def settings_of(varved, variables):
    """Returns {key: (value, source)}."""
    rows = re.findall(r"^(\S+): (.*?) +# (.*)$", run(varved, "--print-config", env=variables), re.MULTILINE)
    return {key: (value.strip('"'), source) for key, value, source in rows}


def test_every_setting_has_a_variable(varved):
    defaults = settings_of(varved, {"VARVE_DATA_DIR": "/data"})
    assert len(defaults) > 40
    given = {key: (value, "VARVE_" + key.upper().replace(".", "_")) for key, (value, _) in defaults.items()}
    assert settings_of(varved, {name: value for value, name in given.values()}) == given


def test_a_refused_address_names_the_variable_that_allows_it(varved):
    done = attempt(varved, "--check-config", env={"VARVE_DATA_DIR": "/data", "VARVE_GRPC_ADDRESS": "0.0.0.0:9640"})
    assert done.returncode == 78 and "VARVE_SECURITY_ALLOW_ANONYMOUS=true" in done.stderr, done.stderr


def test_the_variables_that_the_tests_and_scripts_read_do_not_stop_a_broker(varved):
    reads = re.compile(r'(?:getenv|environ|environ\.get|program)[(\[]"(VARVE_\w+)"|\$\{(VARVE_\w+):-')
    files = [path for folder in ("client", "deploy", "scripts", "tests") for path in (SOURCE / folder).rglob("*")
             if path.is_file() and path.suffix in ("", ".py", ".sh", ".cc", ".h")]
    names = {"".join(found) for path in files for found in reads.findall(path.read_text(errors="replace"))}
    settings = {"VARVE_" + key.upper().replace(".", "_") for key in settings_of(varved, {})}
    assert "VARVE_SLOW" in names
    settings_of(varved, dict.fromkeys(names - settings - {"VARVE_CONFIG"}, "1"))


def test_the_variables_of_the_compose_file_are_valid_settings(varved):
    services = yaml.safe_load((SOURCE / "deploy/docker/compose.yaml").read_text())["services"]
    for name in ("varve-1", "varve-2", "varve-3"):
        done = attempt(varved, "--check-config", env=services[name]["environment"] | {"VARVE_DATA_DIR": "/data"})
        assert done.returncode == 0, done.stderr
