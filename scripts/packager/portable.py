"""Makes conda-forge's libraries independent of the build machine, and of a program's own libraries."""

import re
import tempfile
from pathlib import Path

from . import elf
from .builds import OLDEST_GLIBC
from .commands import Failure, run

# Every system has these. glibc loads libgcc_s by its name, so a process must not have a second one.
SYSTEM_LIBRARY = re.compile(r"(.*ld-linux.*|lib(c|m|dl|rt|pthread|resolv|gcc_s))\.so")
# The newest symbol versions of RHEL 8 and Debian 10.
NEWEST_VERSIONS = {"GLIBC": OLDEST_GLIBC, "GCC": "7.0.0"}
# A process has one allocator and one C++ runtime, so their symbols keep their names. A user's program loads the
# system's libstdc++ first, and the bundled one then supplies only the functions that the system's is too old to have.
PROCESS_WIDE = re.compile(r"lib(stdc\+\+|jemalloc)\b")
# OpenSSL and Kerberos load settings and modules from below their prefix, so only root may be able to write there.
RUNTIME_PREFIX = b"/etc/varve"


def replace_prefix(library: Path, environment: Path) -> None:
    """Rewrites the C strings into which conda has put the environment's path. Zeros fill the space that is left."""
    old = bytes(environment)
    if len(old) < len(RUNTIME_PREFIX):
        raise Failure(f"the path of the environment {environment} must have at least {len(RUNTIME_PREFIX)} characters")
    library.write_bytes(re.sub(re.escape(old) + rb"[^\0]*",
                               lambda text: text[0].replace(old, RUNTIME_PREFIX).ljust(len(text[0]), b"\0"),
                               library.read_bytes()))


def _private_symbols(bundled: list[Path], system: list[Path]) -> set[str]:
    private, shared = set(), set()
    for library in bundled + system:
        if library in system or PROCESS_WIDE.match(library.name):
            shared |= elf.defined_symbols(library)
        else:
            private |= elf.defined_symbols(library)
    return private - shared


def give_private_names(own: list[Path], bundled: list[Path], system: list[Path], patchelf: str) -> None:
    """Renames the bundled libraries and their symbols.

    The loader takes the first library and the first symbol of a name. A program with its own OpenSSL, Protobuf or gRPC
    would otherwise give its versions to libvarve, or get libvarve's.
    """
    if "--rename-dynamic-symbols" not in run("sh", "-c", '"$0" --help 2>&1', patchelf):
        raise Failure(f"{patchelf} cannot rename symbols; install patchelf into the build's conda environment")
    names = {library.name: library.name.replace(".so", "-varve.so", 1) for library in bundled}
    replacements = [word for pair in names.items() for word in ("--replace-needed", *pair)]
    with tempfile.NamedTemporaryFile("w") as symbols:
        # Debuggers and profilers can still demangle a name with such a suffix.
        symbols.writelines(f"{name} {name}.varve\n" for name in sorted(_private_symbols(bundled, system)))
        symbols.flush()
        for file in own + bundled:
            run(patchelf, "--rename-dynamic-symbols", symbols.name, file)
            run(patchelf, *replacements, file)
    for library in bundled:
        run(patchelf, "--set-soname", names[library.name], library)
        library.rename(library.with_name(names[library.name]))


def _is_old_enough(version: str) -> bool:
    family, _, number = version.partition("_")
    if family not in NEWEST_VERSIONS or not re.fullmatch(r"[\d.]+", number):
        return False
    return [*map(int, number.split("."))] <= [*map(int, NEWEST_VERSIONS[family].split("."))]


def check_needs(prefix: Path) -> None:
    """Fails if any ELF file needs a library or a symbol version that the oldest supported system lacks."""
    contained = {path.name for path in prefix.rglob("*.so*")}
    problems = []
    for file in elf.files_below(prefix):
        problems += [f"{file.name} needs {name}" for name in elf.needed_names(file)
                     if name not in contained and not SYSTEM_LIBRARY.match(name)]
        problems += [f"{file.name} needs {version} of {name}" for name, version in elf.needed_versions(file)
                     if name not in contained and not _is_old_enough(version)]
    if problems:
        raise Failure(f"the tarball would not run with glibc {OLDEST_GLIBC} alone:\n  " + "\n  ".join(problems))
