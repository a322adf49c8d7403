"""The clusters that scenarios share, besides the one broker of `shared_cluster`."""
import pytest

pytest.register_assert_rewrite("driver", "stage")


@pytest.fixture(scope="module")
def three_brokers(make_shared_cluster):
    return make_shared_cluster(3, {"rebalance.auto": False})


@pytest.fixture(scope="module")
def forgetful_broker(make_shared_cluster):
    return make_shared_cluster(1, {"transactions.id_expiration": "1s"})
