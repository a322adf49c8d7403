// Generates docs/reference/errors.md and the Python client's _error_table.py from the error table.
//   error_docs ROOT           fails if either file differs
//   error_docs ROOT --write   writes both
#include <fstream>
#include <iostream>
#include <sstream>

#include "common/base/error.h"

namespace varve {
namespace {

constexpr std::string_view kHead =
    R"(# Errors

Generated from `common/base/error_table.inc` by `error_docs`; do not edit.

Every failure carries a **reason** of this table: in gRPC as `google.rpc.ErrorInfo` (`reason`, domain `varve`)
in the details of the status, in the client library as `Status::reason()`, in the broker's metrics as the label
`reason`. Numbers and names never change.

- **Outcome** says whether the request took effect: `NOT_APPLIED`, `APPLIED` or `UNKNOWN`. An error without an
  outcome means `UNKNOWN`. After `UNKNOWN`, a retry may do the same thing twice.
- **Phase** says when it was refused: `ADMISSION`, before anything was proposed to the log, or `PROPOSED`, when the
  log may hold it.
- **Retry**: whether the same request may succeed later.
- **Record**: whether the size or content of a record or message is the cause. Such a record fails every time, and those
  that were sent with it may be good. The producers of both client libraries fail only that record, and store the others.
- **Exit** is the exit code of `varve` and `varved`, **Kafka** the code of the Kafka listener.

| number | reason | phase | outcome | retry | record | gRPC | Kafka | exit |
|---|---|---|---|---|---|---|---|---|
)";

std::string NameOf(Outcome outcome) {
  switch (outcome) {
    case Outcome::NOT_APPLIED:
      return "NOT_APPLIED";
    case Outcome::APPLIED:
      return "APPLIED";
    case Outcome::UNKNOWN:
      return "UNKNOWN";
  }
  return "?";
}

std::string ErrorDocs() {
  std::ostringstream out;
  out << kHead;
  for (const ErrorInfo& row : AllErrors())
    out << "| " << static_cast<int>(row.reason) << " | `" << row.name << "` | "
        << (row.phase == ErrorPhase::ADMISSION ? "ADMISSION" : "PROPOSED") << " | "
        << NameOf(row.outcome) << " | " << (row.retryable ? "yes" : "no") << " | "
        << (row.blames_record ? "yes" : "no") << " | " << absl::StatusCodeToString(row.code)
        << " | " << row.kafka_code << " | " << row.exit_code << " |\n";
  out << "\n## What to do\n\n| reason | advice |\n|---|---|\n";
  for (const ErrorInfo& row : AllErrors())
    out << "| `" << row.name << "` | " << row.advice << " |\n";
  return out.str();
}

std::string PythonTable() {
  std::ostringstream out;
  out << R"("""Generated from common/base/error_table.inc by error_docs; do not edit."""

# The size or content of a record causes these, and the records that were sent with it may be good.
BLAMES_RECORD = frozenset({
)";
  for (const ErrorInfo& row : AllErrors())
    if (row.blames_record) out << "    \"" << row.name << "\",\n";
  out << "})\n\nUNKNOWN_OUTCOME_ADVICE = \"" << InfoOf(Reason::OUTCOME_UNKNOWN).advice << "\"\n";
  return out.str();
}

bool WriteOrCompare(const std::string& path, const std::string& text, bool write) {
  if (write) std::ofstream(path) << text;
  std::stringstream there;
  there << std::ifstream(path).rdbuf();
  if (there.str() == text) return true;
  std::cout << "FAIL: error_docs_test: " << path
            << " is not what the error table says; write it with: error_docs . --write\n";
  return false;
}

}  // namespace
}  // namespace varve

int main(int argc, char** argv) {
  const bool write = argc == 3 && std::string_view(argv[2]) == "--write";
  if (argc != 2 && !write) {
    std::cerr << "usage: error_docs ROOT [--write]\n";
    return 2;
  }
  const std::string root = argv[1];
  const bool docs =
      varve::WriteOrCompare(root + "/docs/reference/errors.md", varve::ErrorDocs(), write);
  const bool python = varve::WriteOrCompare(root + "/client/python/src/varve/_error_table.py",
                                            varve::PythonTable(), write);
  return docs && python ? 0 : 1;
}
