"""The image of the build under test."""

from varve_harness import SOURCE

from .cases import provide_tarball, run
from .podman import import_base_image, podman

DOCKERFILE = SOURCE / "deploy/docker/Dockerfile"
DIES_WITH_TEST = ("setpriv", "--pdeathsig", "KILL")


def build_image(work):
    """Returns the name of the image, which holds the tarball in TESTED_TARBALL or else the build under test."""
    import_base_image(work)
    packages = work / "packages"
    provide_tarball(packages)
    run(SOURCE / "scripts/release", "image", "--packages", packages, timeout=1800)
    return podman("images", "--format={{.Repository}}:{{.Tag}}", "localhost/varve").strip()
