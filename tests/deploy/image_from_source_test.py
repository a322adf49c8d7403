"""Runs every stage of the Dockerfile under podman, including the one that compiles a release."""

import os
import re
import shutil

from support.cases import require, run
from support.image import DOCKERFILE
from support.podman import import_base_image, import_directory, podman, private_engine
from varve_harness import BUILD, SOURCE


def import_micromamba(work):
    """This machine's program stands in for the image from which the Dockerfile copies it."""
    (work / "micromamba/bin").mkdir(parents=True)
    shutil.copy(shutil.which("micromamba"), work / "micromamba/bin")
    import_directory(work / "micromamba", re.search(r"--from=(\S+/micromamba:\S+)", DOCKERFILE.read_text())[1])


def trust_of_this_machine(work):
    """Returns options with which micromamba trusts the same CAs in the build, such as that of a proxy."""
    settings = work / "mambarc"
    settings.write_text("ssl_verify: /run/authorities.pem\n")
    authorities = os.environ.get("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt")
    return f"--volume={authorities}:/run/authorities.pem:ro", f"--volume={settings}:/root/.mambarc:ro"


def test_the_dockerfile_builds_from_the_source_alone(work):
    require("micromamba")
    with private_engine(work):
        import_base_image(work)
        import_micromamba(work)
        podman("build", "--format=docker", "--pull-never", "--network=host", *trust_of_this_machine(work),
               "--build-arg=VARVE_COMMIT=0123456789", "--file", DOCKERFILE, "--tag=varve", SOURCE, timeout=3 * 3600)
        version = podman("run", "--rm", "--network=none", "localhost/varve", "--version")
    assert version.split()[:2] == run(BUILD / "server/varved", "--version").split()[:2]
    assert "0123456789" in version
