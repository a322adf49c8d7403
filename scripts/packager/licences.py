"""Lists the libraries that a package contains, with their versions and licence texts."""

import json
import re
import subprocess
from pathlib import Path
from typing import NamedTuple

from .builds import Build
from .commands import Failure, run

# One header of each library whose code becomes part of varve's own files.
COMPILED_IN = ("asio.hpp", "boost/beast.hpp", "CLI/CLI.hpp", "msgpack.hpp", "nlohmann/json.hpp")
# The console takes these from Debian in every build.
CONSOLE_PACKAGES = ("libjs-chart.js", "node-react", "node-react-dom", "node-scheduler")
COMMON_LICENCES = Path("/usr/share/common-licenses")
INTRODUCTION = """# Libraries in this build of varve

`PACKAGE/copyright` in this directory has each package's licence text. Its origin also publishes its source: conda-forge
through the recipe of that version and build, and apt through `apt source PACKAGE=VERSION`.

| package | version | origin | licence | form |
|---|---|---|---|---|
"""


class Package(NamedTuple):
    name: str
    version: str
    origin: str
    licence: str
    texts: tuple[Path, ...]


def _debian_package(name: str) -> Package:
    notice = Path("/usr/share/doc", name, "copyright")
    text = notice.read_text(errors="replace")
    # Debian's notices only refer to the common licences, which other systems do not have.
    common = sorted(COMMON_LICENCES / each for each in set(re.findall(rf"{COMMON_LICENCES}/([\w.-]*\w)", text)))
    main_licence = re.search(r"^Files:\s+\*\n(?:.+\n)*?License: *(.+)", text, re.MULTILINE)
    version = run("dpkg-query", "--show", "--showformat=${Version}\n", name).split()[0]
    return Package(name, version, "apt", main_licence[1] if main_licence else "see the text",
                   (notice, *filter(Path.is_file, common)))


def _debian_owners(files: list[Path]) -> set[Package]:
    """Leaves out files that no package owns. dpkg knows some files of /usr/lib only by their names in /lib."""
    patterns = ("*" + str(file).removeprefix("/usr") for file in files)
    listing = subprocess.run(["dpkg-query", "--search", *patterns], capture_output=True, text=True, check=False).stdout
    return {_debian_package(name) for name in set(re.findall(r"^([a-z0-9.+-]+):", listing, re.MULTILINE))}


def _conda_owners(environment: Path, files: list[Path]) -> set[Package]:
    owners, unowned = set(), {str(file) for file in files}
    for path in (environment / "conda-meta").glob("*.json"):
        record = json.loads(path.read_text())
        owned = unowned.intersection(f"{environment}/{name}" for name in record["files"])
        if not owned:
            continue
        unowned -= owned
        texts = sorted(filter(Path.is_file, Path(record["extracted_package_dir"], "info/licenses").rglob("*")))
        texts += [environment / name for name in record["files"] if name.startswith("share/licenses/")]
        if not texts:
            raise Failure(f"micromamba's cache has no licence text of {record['name']}; "
                          f"delete {environment} and create it again")
        if record["license"].startswith("GPL-3.0"):  # libstdc++ comes with its exception, but without the licence.
            texts.append(COMMON_LICENCES / "GPL-3")
        owners.add(Package(record["name"], f"{record['version']} ({record['build']})", "conda-forge",
                           record["license"], tuple(texts)))
    if unowned:
        raise Failure(f"no package in {environment} has {', '.join(sorted(unowned))}")
    return owners


def describe_libraries(build: Build, prefix: Path, bundled: list[Path]) -> None:
    """Fills share/doc/varve/licences. The texts are named "copyright", because a slim image installs no others."""
    headers = [*COMPILED_IN, *(["grpc/grpc.h"] if build.cache.get("VARVE_GRPC_HAS_PIC_ARCHIVES") else [])]
    if build.environment:
        environment = build.environment.resolve()
        compiled_in = _conda_owners(environment, [environment / "include" / header for header in headers])
        shared = _conda_owners(environment, bundled)
    else:
        compiled_in = _debian_owners([Path("/usr/include", header) for header in headers])
        shared = _debian_owners(bundled)
    forms = dict.fromkeys(shared, "shared library") | dict.fromkeys(compiled_in, "compiled in")
    if build.cache.get("VARVE_CONSOLE") == "ON":
        forms |= {_debian_package(name): "in the console" for name in CONSOLE_PACKAGES}

    directory, rows = prefix / "share/doc/varve/licences", ""
    for package, form in sorted(forms.items()):
        (directory / package.name).mkdir(parents=True)
        (directory / package.name / "copyright").write_bytes(b"\n\n".join(map(Path.read_bytes, package.texts)))
        rows += f"| {package.name} | {package.version} | {package.origin} | {package.licence} | {form} |\n"
    (directory / "README.md").write_text(INTRODUCTION + rows)
