"""The package agrees with the rest of the repository, and its wheel is complete."""
import inspect
import re
import shutil
import sys

import varve
from client_steps import copy_of_package, stored
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from varve._wire import FILES, METHODS
from varve_harness import SOURCE, run

REGENERATE = "protoc -Iproto -oclient/python/src/varve/v1/descriptors.binpb proto/varve/v1/*.proto"


def test_the_descriptors_are_those_of_the_protos(tmp_path):
    run(["protoc", f"-I{SOURCE}/proto", f"-o{tmp_path}/set", *SOURCE.glob("proto/varve/v1/*.proto")])
    current = FileDescriptorSet.FromString((tmp_path / "set").read_bytes()).file
    same = {file.name: file for file in FILES} == {file.name: file for file in current}
    assert same, f"run: {REGENERATE}"
    assert len(METHODS) == sum(len(service.method) for file in FILES for service in file.service), "names must differ"


def test_the_version_is_the_projects():
    assert f"project(varve VERSION {varve.__version__} " in (SOURCE / "CMakeLists.txt").read_text()


def methods(kind):
    return {name: [(each.name, each.default, each.kind) for each in inspect.signature(method).parameters.values()]
            for name, method in inspect.getmembers(kind, inspect.isfunction)
            if not name.startswith("_") or (kind.__name__, name) == ("Client", "__init__")}


def test_both_interfaces_have_the_same_methods_and_the_reference_names_them():
    names = set(varve.__all__)
    for kind in varve.aio.__all__:
        assert methods(getattr(varve, kind)) == methods(getattr(varve.aio, kind))
        for method, parameters in methods(getattr(varve, kind)).items():
            names |= {method, *(each[0] for each in parameters)}
    page = (SOURCE / "docs/reference/python.md").read_text()
    assert not names - {"self", "__init__", *re.findall(r"\w+", page)}


def test_the_wheel_works_outside_the_checkout(shared_cluster, client, topic, tmp_path):
    run([sys.executable, "-m", "pip", "wheel", "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir",
         "--wheel-dir", tmp_path, copy_of_package(tmp_path)])
    shutil.unpack_archive(tmp_path / f"varve-{varve.__version__}-py3-none-any.whl", tmp_path / "site", "zip")
    assert (tmp_path / "site/varve/py.typed").exists()
    text = f"import varve.v1.log_pb2; varve.Client({shared_cluster.servers!r}).producer().send({topic!r}, b'tea')"
    run([sys.executable, "-c", text], environment={"PYTHONPATH": str(tmp_path / "site")})
    assert stored(client, topic) == [b"tea"]
