"""Runs every stage of the Dockerfile in clean roots, including the one that compiles a release."""

from support.cases import BUILD, run, run_cases
from support.image import Image


def work_directory(work):
    yield work


def the_dockerfile_builds_from_the_source_alone(work):
    image = Image(work, {})
    assert image.root.shell("varved --version", user="varve") == run(BUILD / "server/varved", "--version")
    assert not image.place("/usr/bin/c++").exists()


run_cases(work_directory, the_dockerfile_builds_from_the_source_alone)
