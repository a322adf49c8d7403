"""Fixtures for the tests against both references."""
import contextlib
import pathlib
import tempfile

import pytest


@pytest.fixture(scope="module")
def start_reference():
    """Takes a function of references.py. Returns the broker's address and directory, or skips the file's tests."""
    with contextlib.ExitStack() as cleanup:
        def start(reference):
            directory = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="varve-reference-")))
            return cleanup.enter_context(reference(directory)), directory

        yield start


@pytest.fixture
def say(capsys):
    """Prints lines even if the test passes."""
    def write(*lines):
        with capsys.disabled():
            print("", *lines, sep="\n")

    return write
