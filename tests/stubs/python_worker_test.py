"""The Python queue worker, and TLS with a login."""
from login_example import run_with_a_login
from varve_harness.stubs import python_examples
from worker_example import work_on_a_long_job_and_a_bad_one, work_through_a_brokers_failure


def test_a_job_outlasts_its_lease_and_a_failed_one_is_released(cluster, tmp_path):
    work_on_a_long_job_and_a_bad_one(cluster, python_examples(tmp_path)["worker"])


def test_the_worker_calls_again_after_its_broker_was_killed(make_cluster, tmp_path):
    work_through_a_brokers_failure(make_cluster(3), python_examples(tmp_path)["worker"])


def test_the_examples_log_in_over_tls(make_cluster, tmp_path):
    run_with_a_login(make_cluster(tls=True, login=True), python_examples(tmp_path))
