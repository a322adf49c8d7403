"""Renders the Helm chart, and reads the examples of its page in the manual."""

import functools
import re
import shutil

import yaml
from varve_harness import SOURCE, Skip

from .cases import attempt, conda_environment, run

CHART = SOURCE / "deploy/helm/varve"
RELEASES = {"0.1.0": "2c1085e7", "0.5.0": "46e3ff71", "0.6.0": "079299ee", "0.7.0": "263a8cee", "0.8.0": "e01a3b6c"}
ZONE = "topology.kubernetes.io/zone"


@functools.cache
def helm_program():
    return shutil.which("helm") or conda_environment("helm", "kubernetes-helm") / "bin/helm"


def template(*values, options=(), chart=CHART):
    return attempt(helm_program(), "template", "varve", chart, "--kubeconfig=/dev/null", "--namespace=default",
                   "--kube-version=1.35.0", *options, *(f"--set={value}" for value in values))


def render(*values, **options):
    """Returns the objects of the release varve by their kind and name."""
    done = template(*values, **options)
    assert done.returncode == 0, done.stderr
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(done.stdout) if item}


def broker_pod(items):
    return items["StatefulSet", "varve"]["spec"]["template"]["spec"]


def released_chart(version, directory):
    archive, chart = directory / f"{version}.tar", directory / version
    if attempt("git", "-C", SOURCE, "archive", f"--output={archive}", f"--prefix={version}/",
               f"{RELEASES[version]}:{CHART.relative_to(SOURCE)}").returncode:
        raise Skip(f"needs release {version} in the git history")
    run("tar", "-xf", archive, cwd=directory)
    return chart


def examples(label, page="kubernetes.md"):
    """Returns the page's code blocks that have this label, such as "sh install"."""
    blocks = re.findall(rf"(?s)```{label}\n(.*?)```", (SOURCE / "docs/operations" / page).read_text())
    assert blocks, f"{page} has no block '{label}'"
    return blocks
