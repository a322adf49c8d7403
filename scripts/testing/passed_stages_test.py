"""When the recorded pass of a deep stage counts for a release."""

import subprocess

import pytest
from passed_stages import INPUTS, PassedStages
from run_tests import DEEP_STAGES
from runner import ROOT


class Repository:
    def __init__(self, root):
        self.root, self.passes = root, PassedStages(root)
        self.git("init")
        self.commit("tests/README.md")
        for stage in INPUTS:
            self.passes.record(stage, self.passes.clean_commit())

    def git(self, *arguments):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments], cwd=self.root,
                       capture_output=True, check=True)

    def commit(self, name):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text("new")
        self.git("add", ".")
        self.git("commit", "--message", name)


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


def test_every_deep_stage_has_inputs_that_exist():
    assert INPUTS.keys() == DEEP_STAGES.keys()
    assert [path for paths in INPUTS.values() for path in paths if not (ROOT / path).exists()] == []


def test_a_change_outdates_only_the_stages_that_depend_on_it(repository):
    repository.commit("server/README.md")
    assert repository.passes.outdated() == {}
    repository.commit("deploy/helm/values.yaml")
    assert repository.passes.outdated().keys() == {"containers", "kubernetes"}
    assert repository.passes.outdated()["kubernetes"].endswith(": deploy/helm/values.yaml")
    repository.commit("scripts/testing/deep_stages.py")
    assert repository.passes.outdated().keys() == INPUTS.keys()


def test_a_reason_covers_the_changes_so_far_and_no_later_one(repository):
    repository.commit("tests/upgrade/a.py")
    repository.passes.excuse("upgrade", "Only a comment\nhas changed.")
    assert repository.passes.outdated() == {}
    assert repository.passes.last_pass("upgrade").reason == "Only a comment has changed."
    repository.commit("tests/upgrade/b.py")
    assert repository.passes.outdated()["upgrade"].endswith(": tests/upgrade/b.py")


def test_a_stage_without_a_known_pass_is_refused_and_cannot_be_excused(repository):
    (repository.root / "tests/passed.txt").write_text("asan 0123456789\n")
    assert "which this clone does not have" in repository.passes.outdated()["asan"]
    assert repository.passes.outdated()["tsan"] == "has never passed"
    with pytest.raises(ValueError, match="has never passed"):
        repository.passes.excuse("tsan", "It is fine.")
    with pytest.raises(ValueError, match="the reason is empty"):
        repository.passes.excuse("asan", " ")
