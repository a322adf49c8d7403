// What consumer groups were delivered, and what they committed.
#include <algorithm>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "common/base/strings.h"
#include "tests/history/key_log.h"

namespace varve::history {
namespace {

// Operations of one group on one key, in order of number.
using Group = std::span<const uint64_t>;

// Whoever takes over from a committed offset reads on from there: what lies below was somebody's.
void CheckDelivered(const KeyLog& log, Group group, Findings& findings) {
  const History& history = findings.history();
  const Operation* newest = nullptr;
  std::vector<int64_t> delivered;
  for (const uint64_t number : group) {
    const Operation& operation = history.operations[number];
    if (operation.kind == OperationKind::kCommit) {
      if (newest == nullptr || operation.offset > newest->offset) newest = &operation;
      continue;
    }
    for (const SeenRecord& record : history.RecordsOf(operation))
      delivered.push_back(record.offset);
  }
  if (newest == nullptr) return;
  std::sort(delivered.begin(), delivered.end());
  for (const int64_t offset : log.offsets) {
    if (offset >= newest->offset) break;
    if (std::binary_search(delivered.begin(), delivered.end(), offset)) continue;
    findings.Add(AnomalyKind::kUndelivered, log.key,
                 {log.At(offset).front().operation, history.NumberOf(*newest)}, [&] {
                   return StrCat("group ", newest->process, " has committed offset ",
                                 newest->offset, ", and no member of it got the record at offset ",
                                 offset);
                 });
  }
}

std::vector<const Operation*> RewindsOf(const History& history, Group group) {
  std::vector<const Operation*> rewinds;
  for (const uint64_t number : group) {
    const Operation& operation = history.operations[number];
    if (operation.kind == OperationKind::kRewind) rewinds.push_back(&operation);
  }
  return rewinds;
}

// The lowest offset that the group can have been moved back to between two operations. A rewind
// that was under way with either of them may have come between.
int64_t LowestBetween(const Operation& before, const Operation& now,
                      std::span<const Operation* const> rewinds) {
  int64_t lowest = kMaxNumber;
  for (const Operation* rewind : rewinds) {
    if (rewind->invoke_ns <= now.complete_ns && rewind->complete_ns >= before.invoke_ns)
      lowest = std::min(lowest, rewind->offset);
  }
  return lowest;
}

void CheckCommits(const KeyLog& log, Group group, Findings& findings) {
  const History& history = findings.history();
  const std::vector<const Operation*> rewinds = RewindsOf(history, group);
  const Operation* before = nullptr;
  for (const uint64_t number : group) {
    const Operation& now = history.operations[number];
    if (now.kind == OperationKind::kDeliver) continue;
    if (now.kind == OperationKind::kCommit && before != nullptr && now.offset < before->offset &&
        now.invoke_ns >= before->complete_ns && now.offset < LowestBetween(*before, now, rewinds)) {
      findings.Add(AnomalyKind::kCommitBack, log.key, {history.NumberOf(*before), number}, [&] {
        return StrCat("the committed offset of group ", now.process, " went from ", before->offset,
                      " back to ", now.offset);
      });
    }
    before = &now;
  }
}

// A transaction commits how far its input was read, so that no other one works on that again.
void CheckConsumed(const KeyLog& log, Group group, Findings& findings) {
  const History& history = findings.history();
  const std::vector<const Operation*> rewinds = RewindsOf(history, group);
  std::map<int64_t, const Operation*> consumed;  // by offset: in which delivery, the last time
  for (const uint64_t number : group) {
    const Operation& now = history.operations[number];
    const Operation* end = history.EndOf(now);
    if (end == nullptr || end->outcome != Outcome::kOk) continue;
    for (const SeenRecord& record : history.RecordsOf(now)) {
      const Operation* before = std::exchange(consumed[record.offset], &now);
      if (before == nullptr || before->transaction == now.transaction ||
          record.offset >= LowestBetween(*before, now, rewinds))
        continue;
      findings.Add(AnomalyKind::kConsumeCount, log.key, {history.NumberOf(*before), number}, [&] {
        return StrCat("group ", now.process, " consumed the record at offset ", record.offset,
                      " in transactions ", before->transaction, " and ", now.transaction,
                      ", both committed");
      });
    }
  }
}

}  // namespace

void CheckGroups(const KeyLog& log, Findings& findings) {
  const History& history = findings.history();
  for (size_t begin = 0, end = 0; begin < log.by_group.size(); begin = end) {
    const uint32_t process = history.operations[log.by_group[begin]].process;
    while (end < log.by_group.size() && history.operations[log.by_group[end]].process == process)
      ++end;
    const Group group = std::span(log.by_group).subspan(begin, end - begin);
    CheckDelivered(log, group, findings);
    CheckCommits(log, group, findings);
    CheckConsumed(log, group, findings);
  }
}

}  // namespace varve::history
