#include "tests/history/history.h"

#include "common/base/strings.h"

namespace varve::history {

std::string_view NameOf(OperationKind kind) {
  switch (kind) {
    case OperationKind::kAssign:
      return "assign";
    case OperationKind::kProduce:
      return "produce";
    case OperationKind::kFetch:
      return "fetch";
    case OperationKind::kDeliver:
      return "deliver";
    case OperationKind::kCommit:
      return "commit";
    case OperationKind::kRewind:
      return "rewind";
    case OperationKind::kEnd:
      break;
  }
  return "end";
}

std::string_view NameOf(Outcome outcome) {
  switch (outcome) {
    case Outcome::kOk:
      return "ok";
    case Outcome::kFail:
      return "fail";
    case Outcome::kUnknown:
      break;
  }
  return "unknown";
}

const Operation* History::EndOf(const Operation& part) const {
  if (part.transaction == kNone) return nullptr;
  const auto found = std::lower_bound(
      ends.begin(), ends.end(), part.transaction,
      [&](uint64_t end, int64_t number) { return operations[end].transaction < number; });
  return &operations[*found];
}

Fate History::FateOf(const Operation& produce) const {
  const Operation* end = EndOf(produce);
  const auto either = [&](Outcome outcome) {
    return produce.outcome == outcome || (end != nullptr && end->outcome == outcome);
  };
  if (either(Outcome::kFail)) return Fate::kNeverSeen;
  return either(Outcome::kUnknown) ? Fate::kMaybeSeen : Fate::kSeen;
}

std::string HeaderLine(bool contiguous, uint64_t seed) {
  return StrCat(R"({"history":"varve","version":1,"contiguous":)", contiguous, R"(,"seed":)", seed,
                "}\n");
}

std::string OperationLine(const Operation& operation, std::string_view key,
                          std::span<const SeenRecord> records) {
  std::string out = StrCat(R"({"op":")", NameOf(operation.kind), R"(","process":)",
                           operation.process, R"(,"number":)", operation.number, R"(,"invoke":)",
                           operation.invoke_ns, R"(,"complete":)", operation.complete_ns);
  out += StrCat(R"(,"outcome":")", NameOf(operation.outcome), "\"");
  if (operation.transaction != kNone) out += StrCat(R"(,"transaction":)", operation.transaction);
  if (operation.kind == OperationKind::kEnd) return out + "}\n";
  out += StrCat(R"(,"key":")", key, "\"");
  if (operation.kind == OperationKind::kProduce) {
    out += StrCat(R"(,"value":)", operation.value);
    if (operation.outcome == Outcome::kOk) out += StrCat(R"(,"offset":)", operation.offset);
    if (operation.repeats) out += R"(,"repeats":true)";
    return out + "}\n";
  }
  if (operation.kind == OperationKind::kCommit || operation.kind == OperationKind::kRewind)
    return out + StrCat(R"(,"offset":)", operation.offset, "}\n");
  if (operation.kind != OperationKind::kDeliver) out += StrCat(R"(,"from":)", operation.from);
  if (operation.kind == OperationKind::kAssign) return out + "}\n";
  if (operation.kind == OperationKind::kFetch) out += StrCat(R"(,"to":)", operation.to);
  out += R"(,"records":[)";
  for (const SeenRecord& record : records)
    out += StrCat("[", record.offset, ",", record.value, "],");
  if (!records.empty()) out.pop_back();
  return out + "]}\n";
}

std::string SendLine(const Operation& produce, std::string_view key) {
  return StrCat(R"({"op":"send","process":)", produce.process, R"(,"number":)", produce.number,
                R"(,"invoke":)", produce.invoke_ns, R"(,"key":")", key, R"(","value":)",
                produce.value, "}\n");
}

std::string EndLine(uint64_t operations, std::span<const uint32_t> final_processes) {
  std::string out = StrCat(R"({"end":true,"operations":)", operations, R"(,"final":[)");
  for (const uint32_t process : final_processes) out += StrCat(process, ",");
  if (!final_processes.empty()) out.pop_back();
  return out + "]}\n";
}

}  // namespace varve::history
