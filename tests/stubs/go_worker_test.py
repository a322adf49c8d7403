"""The Go queue worker, and TLS with a login."""
import pytest
from login_example import run_with_a_login
from varve_harness.stubs import go_examples
from worker_example import work_on_a_long_job_and_a_bad_one, work_through_a_brokers_failure


@pytest.fixture(scope="module")
def commands(tmp_path_factory):
    return go_examples(tmp_path_factory.mktemp("go"))


def test_a_job_outlasts_its_lease_and_a_failed_one_is_released(commands, cluster):
    work_on_a_long_job_and_a_bad_one(cluster, commands["worker"])


@pytest.mark.parametrize("failure", ["kill", "freeze"])
def test_the_worker_calls_again_after_its_broker_failed(commands, make_cluster, failure):
    work_through_a_brokers_failure(make_cluster(3), commands["worker"], failure)


def test_the_examples_log_in_over_tls(commands, make_cluster):
    run_with_a_login(make_cluster(tls=True, login=True), commands)
