"""Reports a missing registry or toolchain as a skipped test."""
import pytest
from varve_harness import Skip


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(call):
    if call.excinfo and call.excinfo.errisinstance(Skip):
        reason = str(call.excinfo.value)
        call.excinfo = pytest.CallInfo.from_call(lambda: pytest.skip(reason), call.when).excinfo
