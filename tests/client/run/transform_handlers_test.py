"""Transform does not compile with a handler that returns its result, because that result would be dropped."""
import re
import subprocess

from varve_harness import SOURCE

ACCEPTED = ["", "return varve::Status();", 'return output.Send({.topic = "out", .value = record.value});']
REFUSED = ["return varve::OwnedRecord();", "return varve::Result<varve::OwnedRecord>(varve::OwnedRecord());",
           "return varve::Result<int>(1);", "return record.value;", "return true;"]


def test_only_a_status_or_nothing_is_accepted():
    calls = [f'(void)consumer.Transform("id", [](const varve::ReadRecord& record, varve::TransformOutput& output) '
             f"{{ {body} }});" for body in ACCEPTED + REFUSED]
    text = "#include <varve/varve.h>\nvoid F(varve::Consumer& consumer) {\n" + "\n".join(calls) + "\n}\n"
    errors = subprocess.run(["c++", "-std=c++20", "-I", SOURCE / "client/include", "-fsyntax-only", "-xc++", "-"],
                            input=text, capture_output=True, text=True, timeout=120, check=False).stderr
    named = {calls[int(line) - 3] for line in re.findall(r"<stdin>:(\d+):", errors)}
    assert named == set(calls[len(ACCEPTED):]), errors
    assert len(re.findall(r"error: .*must pass its results to TransformOutput::Send", errors)) == len(REFUSED)
