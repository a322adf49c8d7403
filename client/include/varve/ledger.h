// PartitionLedger: keeps a state that follows one partition, and appends decisions about it.
#ifndef VARVE_LEDGER_H_
#define VARVE_LEDGER_H_

#include <chrono>
#include <concepts>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/conditional_writer.h"
#include "varve/reader.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
namespace client {
class LedgerCore;
}
inline namespace v0 {

// A state, and the position up to which it contains the partition's records.
template <class State>
struct LedgerSnapshot {
  State state = {};
  LogPosition position = {};
};

struct LedgerOptions {
  // Limits each wait: for a broker, an open transaction, an append, or the end of repeated
  // conflicts. Reading a long log may take longer, as long as it advances.
  std::chrono::milliseconds timeout{30'000};
  Compression compression = Compression::kNone;
};

// Which records of other writers make a decision void.
enum class LedgerCondition {
  kPartition,  // any record
  // Only a record with one of the keys that the decision writes, so it must depend on no other key.
  // See ConditionalWriter::AppendIfKeysUnchanged. Up to 64 such changes run at the same time.
  kKeys,
};

namespace header_internals {

// The part of PartitionLedger that does not depend on the type of the state.
class VARVE_API UntypedLedger {
 public:
  using Decision = std::vector<ConditionalRecord>;
  // `reset` gives the state the value that it has at `start`.
  static Result<UntypedLedger> Create(const Client& client, TopicPartition partition,
                                      LogPosition start, LedgerOptions options,
                                      std::function<void()> reset,
                                      std::function<Status(const ReadRecord&)> apply);
  UntypedLedger(UntypedLedger&&) noexcept;
  UntypedLedger& operator=(UntypedLedger&&) noexcept;
  ~UntypedLedger();

  Status Read(const std::function<void(const LogPosition&)>& look, bool for_snapshot);
  Result<Decision> Change(const std::function<Decision()>& decide, LedgerCondition condition);

 private:
  explicit UntypedLedger(std::unique_ptr<client::LedgerCore> core);
  std::unique_ptr<client::LedgerCore> core_;
};

}  // namespace header_internals

// Runs the loop of reading, deciding and appending. The state changes only by reading the log, and
// every call first reads all that was committed before it, waiting for open transactions.
//
// Thread-safe. The program's functions run on the threads that call the ledger, one at a time, and
// must not call it themselves. Their exceptions pass through the call that ran them. No call may be
// made from a callback of the client. The ledger keeps a copy of `start`.
template <std::copyable State>
class PartitionLedger {
 public:
  // Changes the state for one record. If it fails or throws, so does the call that ran it, and the
  // next call rebuilds the state from `start`.
  using Apply = std::function<Status(State& state, const ReadRecord& record)>;
  // Returns the records to append, or none.
  using Decide = std::function<std::vector<ConditionalRecord>(const State& state)>;

  // Reads nothing yet. If the records from `start.position` on are gone, the other calls fail with
  // OFFSET_OUT_OF_RANGE, LOG_DIVERGED or UNKNOWN_TOPIC. The first also means that compaction has
  // passed a snapshot that may be older than the topic's delete.retention.ms.
  //
  // Unless `start` is a snapshot, Change and Read fail with INVALID_CONFIG while the topic has a
  // retention, by time or by size. Snapshot works then too.
  static Result<PartitionLedger> Create(const Client& client, TopicPartition partition, Apply apply,
                                        LedgerSnapshot<State> start = {},
                                        LedgerOptions options = {}) {
    const auto state = std::make_shared<std::optional<State>>();
    Result<header_internals::UntypedLedger> loop = header_internals::UntypedLedger::Create(
        client, std::move(partition), std::move(start.position), options,
        [state, first = std::move(start.state)] { state->emplace(first); },
        [state, apply = std::move(apply)](const ReadRecord& record) {
          return apply(**state, record);
        });
    if (!loop.ok()) return loop.status();
    return PartitionLedger(state, std::move(*loop));
  }

  // Appends the records that `decide` returns, together, and returns them. If another writer came
  // first, it reads on and calls `decide` again, so that function should have no other effects.
  //   OFFSET_CONFLICT: other writers came first for the whole timeout. Nothing was stored.
  //   An error with the outcome kUnknown: the last decision may be stored, now or later. It is
  //   never followed by another one, and the ledger remains usable.
  Result<std::vector<ConditionalRecord>> Change(
      const Decide& decide, LedgerCondition condition = LedgerCondition::kPartition) {
    return loop_.Change([&] { return decide(**state_); }, condition);
  }

  // Calls `look` once with the current state, which it may use until it returns.
  Status Read(const std::function<void(const State& state)>& look) {
    return loop_.Read([&](const LogPosition&) { look(**state_); }, /*for_snapshot=*/false);
  }

  // Copies the current state with its position, from which another ledger can start.
  Result<LedgerSnapshot<State>> Snapshot() {
    std::optional<LedgerSnapshot<State>> snapshot;
    Status status = loop_.Read(
        [&](const LogPosition& at) {
          snapshot = LedgerSnapshot<State>{**state_, at};
        },
        /*for_snapshot=*/true);
    if (!status.ok()) return status;
    return *std::move(snapshot);
  }

 private:
  PartitionLedger(std::shared_ptr<const std::optional<State>> state,
                  header_internals::UntypedLedger loop)
      : state_(std::move(state)), loop_(std::move(loop)) {}

  std::shared_ptr<const std::optional<State>> state_;  // empty until the first call
  header_internals::UntypedLedger loop_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_LEDGER_H_
