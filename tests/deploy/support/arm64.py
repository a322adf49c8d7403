"""Builds varve for ARM64 from the distribution's packages, without root, and runs it under qemu."""

import os
import shlex
import shutil

from varve_harness import SOURCE, Skip

from .cases import attempt, require, run

HOME = SOURCE / "build/arm64"
SYSROOT = HOME / "sysroot"
COMPILER_FLAGS = ["--target=aarch64-linux-gnu", f"--sysroot={SYSROOT}", f"--gcc-toolchain={SYSROOT}/usr"]
QEMU = ["qemu-aarch64", "-cpu", "neoverse-n1", "-L", str(SYSROOT)]
TOOLCHAIN = f"""set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_SYSROOT "{SYSROOT}")
set(CMAKE_CXX_COMPILER_TARGET aarch64-linux-gnu)
set(CMAKE_CXX_COMPILER_EXTERNAL_TOOLCHAIN "{SYSROOT}/usr")
set(CMAKE_EXE_LINKER_FLAGS_INIT -fuse-ld=mold)
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(ENV{{PKG_CONFIG_SYSROOT_DIR}} "{SYSROOT}")
set(ENV{{PKG_CONFIG_LIBDIR}} "{SYSROOT}/usr/lib/aarch64-linux-gnu/pkgconfig:{SYSROOT}/usr/share/pkgconfig")
"""


def download_packages():
    """apt gets a state directory of its own, so the machine's packages stay as they are."""
    state = HOME / "apt"
    for folder in "lists", "archives":
        (state / folder / "partial").mkdir(parents=True, exist_ok=True)
    (state / "status").touch()
    options = {"APT::Architecture": "arm64", "APT::Architectures": "arm64", "Dir::State": state,
               "Dir::State::status": state / "status", "Dir::Cache": state, "Debug::NoLocking": 1}
    apt = ["apt-get", "--yes", *(f"-o{name}={value}" for name, value in options.items())]
    attempt(*apt, "update")
    needed = run(SOURCE / "scripts/install-packages", "--list", "build").split()
    done = attempt(*apt, "install", "--download-only", "--no-install-recommends", "g++", "protobuf-compiler-grpc",
                   *(name for name in needed if name.endswith("-dev")))
    if done.returncode:
        raise Skip(f"needs the distribution's packages for arm64: {done.stderr[-300:]}")
    return sorted(state.glob("archives/*.deb"))


def make_sysroot():
    require("qemu-aarch64", "clang++", "mold", "apt-get")
    packages = download_packages()
    contents = SYSROOT / "packages.txt"
    names = "\n".join(package.name for package in packages)
    if contents.exists() and contents.read_text() == names:
        return
    shutil.rmtree(SYSROOT, ignore_errors=True)
    for package in packages:
        run("dpkg-deb", "--extract", package, SYSROOT)
    if not (SYSROOT / "lib").exists():
        (SYSROOT / "lib").symlink_to("usr/lib")
    for link in [path for path in SYSROOT.rglob("*") if path.is_symlink() and path.readlink().is_absolute()]:
        target = f"{SYSROOT}{link.readlink()}"
        link.unlink()
        link.symlink_to(target)
    for path in SYSROOT.glob("usr/lib/*/cmake/Snappy/*.cmake"):
        path.write_text(path.read_text().replace('"/usr', f'"{SYSROOT}/usr'))
    contents.write_text(names)


def build_programs():
    """Returns a folder with scripts that run an unoptimised varved and varve under qemu."""
    toolchain, build, programs = HOME / "toolchain.cmake", HOME / "build", HOME / "bin"
    toolchain.write_text(TOOLCHAIN)
    run("cmake", "--preset", "quick", "-B", build, "--toolchain", toolchain, "-DVARVE_UNOPTIMISED=ON", cwd=SOURCE)
    run("ninja", "-C", build, "-j", os.cpu_count(), "varved", "varve", timeout=7200)
    programs.mkdir(exist_ok=True)
    for program in build / "server/varved", build / "client/cli/varve":
        script = programs / program.name
        script.write_text(f'#!/bin/sh\nexec {shlex.join([*QEMU, str(program)])} "$@"\n')
        script.chmod(0o755)
    return programs
