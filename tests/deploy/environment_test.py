"""Settings from environment variables, which is how the image and the chart configure a broker."""

import re

import yaml
from support.cases import BUILD, SOURCE, attempt, run, run_cases


def varved_program(_):
    yield BUILD / "server/varved"


def settings_of(varved, variables):
    """Returns {key: (value, source)}."""
    rows = re.findall(r"^(\S+): (.*?) +# (.*)$", run(varved, "--print-config", env=variables), re.MULTILINE)
    return {key: (value.strip('"'), source) for key, value, source in rows}


def every_setting_has_a_variable(varved):
    defaults = settings_of(varved, {"VARVE_DATA_DIR": "/data"})
    assert len(defaults) > 40
    given = {key: (value, "VARVE_" + key.upper().replace(".", "_")) for key, (value, _) in defaults.items()}
    assert settings_of(varved, {name: value for value, name in given.values()}) == given


def a_refused_address_names_the_variable_that_allows_it(varved):
    done = attempt(varved, "--check-config", env={"VARVE_DATA_DIR": "/data", "VARVE_GRPC_ADDRESS": "0.0.0.0:9640"})
    assert done.returncode == 78 and "VARVE_SECURITY_ALLOW_ANONYMOUS=true" in done.stderr, done.stderr


def the_variables_of_the_compose_file_are_valid_settings(varved):
    services = yaml.safe_load((SOURCE / "deploy/docker/compose.yaml").read_text())["services"]
    for name in ("varve-1", "varve-2", "varve-3"):
        done = attempt(varved, "--check-config", env=services[name]["environment"] | {"VARVE_DATA_DIR": "/data"})
        assert done.returncode == 0 and "ignored" not in done.stderr, done.stderr


run_cases(varved_program, every_setting_has_a_variable, a_refused_address_names_the_variable_that_allows_it,
          the_variables_of_the_compose_file_are_valid_settings)
