// History: what clients of a run asked of the log and what they were answered
// (tests/history/README.md).
#ifndef VARVE_TESTS_HISTORY_HISTORY_H_
#define VARVE_TESTS_HISTORY_HISTORY_H_

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace varve::history {

// kEnd: of a transaction. kDeliver, kCommit, kRewind: of a consumer group, which is one process,
// whoever its members are.
enum class OperationKind : uint8_t { kAssign, kProduce, kFetch, kEnd, kDeliver, kCommit, kRewind };
// kFail: certainly did not happen; of an end: aborted. kUnknown: may have happened, now or later.
enum class Outcome : uint8_t { kOk, kFail, kUnknown };
std::string_view NameOf(OperationKind kind);
std::string_view NameOf(Outcome outcome);

inline constexpr int64_t kNone = -1;
// What readers of committed records see of a value that was sent.
enum class Fate : uint8_t { kSeen, kMaybeSeen, kNeverSeen };
// What a record holds that no recorder can have written.
inline constexpr int64_t kForeignValue = -1;
// Numbers of the format stay below this, so that every JSON reader takes them exactly.
inline constexpr int64_t kMaxNumber = (int64_t{1} << 53) - 1;

struct SeenRecord {
  int64_t offset = kNone;
  int64_t value = kForeignValue;
  bool operator==(const SeenRecord&) const = default;
};

struct Operation {
  uint64_t line = 0;  // of the history, from 1
  uint32_t process = 0;
  uint32_t key = 0;     // index into History::keys; an end has none
  uint64_t number = 0;  // order in which the process invoked
  int64_t invoke_ns = 0;
  int64_t complete_ns = 0;
  OperationKind kind = OperationKind::kProduce;
  Outcome outcome = Outcome::kOk;
  bool repeats = false;         // produce: may have been sent more than once
  uint32_t records = 0;         // fetch, deliver: how many it saw,
  uint64_t first_record = 0;    // and where they begin in History::records
  int64_t value = kNone;        // produce
  int64_t offset = kNone;       // produce, ok; commit, rewind: what the group has committed
  int64_t from = kNone;         // assign, fetch: position before; kNone: not known
  int64_t to = kNone;           // fetch: position behind
  int64_t transaction = kNone;  // that a produce, fetch or deliver is a part of, or an end ends
};

// A value. The indices that operations hold are valid by construction.
struct History {
  bool contiguous = true;  // whether offsets without a record are an anomaly
  uint64_t seed = 0;       // of the run; for people
  std::vector<std::string> keys;
  // In order of lines; behind them, what was sent and has no outcome.
  std::vector<Operation> operations;
  std::vector<SeenRecord> records;
  std::vector<uint64_t> ends;             // of transactions, in order of their number
  std::vector<uint32_t> final_processes;  // read every key to its end when all was over, sorted

  [[nodiscard]] std::span<const SeenRecord> RecordsOf(const Operation& fetch) const {
    return std::span(records).subspan(fetch.first_record, fetch.records);
  }
  [[nodiscard]] bool IsFinal(uint32_t process) const {
    return std::binary_search(final_processes.begin(), final_processes.end(), process);
  }
  [[nodiscard]] uint64_t NumberOf(const Operation& operation) const {
    return static_cast<uint64_t>(&operation - operations.data());
  }
  // The end of the transaction that the operation is a part of; null when it is a part of none.
  [[nodiscard]] const Operation* EndOf(const Operation& part) const;
  [[nodiscard]] Fate FateOf(const Operation& produce) const;
  [[nodiscard]] std::string_view KeyOf(const Operation& operation) const {
    return keys[operation.key];
  }
};

// Lines of the format, newline included. `key`, which an end does without, has no quotes,
// backslashes or control characters.
std::string HeaderLine(bool contiguous, uint64_t seed);
std::string OperationLine(const Operation& operation, std::string_view key,
                          std::span<const SeenRecord> records);
// That `produce` is about to be sent; its own line follows once it has an outcome.
std::string SendLine(const Operation& produce, std::string_view key);
std::string EndLine(uint64_t operations, std::span<const uint32_t> final_processes);

}  // namespace varve::history

#endif  // VARVE_TESTS_HISTORY_HISTORY_H_
