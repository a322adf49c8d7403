"""Makes the Debian packages."""

import email.utils  # check-allow(vocabulary): a module of Python
import getpass
import os
import platform
import shutil
import socket
from pathlib import Path

from . import debug_files
from .builds import Build, release_time
from .commands import SOURCE, run
from .licences import describe_libraries


def distribution() -> str:
    """Returns a name such as "debian12" or "ubuntu24.04"."""
    system = platform.freedesktop_os_release()
    return system["ID"] + system.get("VERSION_ID", "")


def default_maintainer() -> str:
    user = getpass.getuser()
    return f"{os.environ.get('DEBFULLNAME', user)} <{os.environ.get('DEBEMAIL', f'{user}@{socket.gethostname()}')}>"


def make_debs(build: Build, work: Path, maintainer: str, revision: str) -> list[Path]:
    """Lets debhelper divide an installation into packages, as deploy/debian says."""
    debian = work / "varve/debian"
    debian.mkdir(parents=True)
    # The packages of the libraries are named after their sonames, so those of several releases can be installed.
    for template in (SOURCE / "deploy/debian").iterdir():
        file = debian / template.name.replace("@version@", build.version)
        file.write_text(template.read_text().replace("@maintainer@", maintainer).replace("@version@", build.version))
        shutil.copymode(template, file)
    (debian / "changelog").write_text(
        f"varve ({build.version}-{revision}) unstable; urgency=medium\n\n"
        "  * CHANGELOG.md in varve-server lists the changes.\n\n"
        f" -- {maintainer}  {email.utils.formatdate(release_time())}\n")
    prefix = build.install(work / "varve/installed", "/usr")
    debug_archive = debug_files.split_off(prefix, f"{build.version}-{revision}", work)
    describe_libraries(build, prefix, bundled=[])
    run("make", "-f", "debian/rules", "binary", directory=debian.parent,
        variables={"VARVE_LIBDIR": build.libdir, "DEB_RULES_REQUIRES_ROOT": "no"})
    return [debug_archive, *sorted(work.glob("*.deb"))]
