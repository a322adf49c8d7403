// The loop of a ledger: decides on the current state, and appends until no other writer came first.
#include "varve/ledger.h"

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>
#include <random>

#include "absl/cleanup/cleanup.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client/core/status_mapping.h"
#include "client/ledger/ledger_state.h"

namespace varve {
namespace client {
namespace {

using Decision = std::vector<ConditionalRecord>;

// Each of these changes has a writer of its own, with a stream and a producer id.
constexpr size_t kMostConcurrentKeyChanges = 64;

// Writers that have collided repeatedly pause for a random time, of up to 128 ms.
void PauseAfterConflicts(uint32_t conflicts) {
  if (conflicts < 2) return;
  std::random_device random;
  const Nanos longest = kMillisecond << std::min(conflicts, 7u);
  Answer<bool>().Wait(std::uniform_int_distribution<Nanos>(0, longest)(random));
}

}  // namespace

// Thread-safe.
class LedgerCore {
 public:
  LedgerCore(const Client& client, const TopicPartition& partition, LogPosition start,
             const LedgerOptions& options, LedgerState::Program program)
      : client_(client),
        partition_(partition),
        options_(options),
        state_(core(), partition, std::move(start), options.timeout, std::move(program)) {}

  [[nodiscard]] const std::shared_ptr<ClientCore>& core() const {
    return ClientAccess::CoreOf(client_);
  }
  LedgerState& state() { return state_; }
  Result<Decision> Change(const std::function<Decision()>& decide, LedgerCondition condition);
  // Takes an idle writer, or creates one.
  Result<ConditionalWriter> TakeWriter();
  void ReturnWriter(ConditionalWriter writer);

 private:
  // The calls of Change with one condition, in their order. The first `width` of them run.
  struct Line {
    size_t width = 1;
    std::deque<const void*> calls = {};
  };

  Status AwaitTurn(Line& line, const void* call);
  Result<Decision> DecideAndAppend(const std::function<Decision()>& decide,
                                   LedgerCondition condition);
  Status Append(const Decision& records, const LogPosition& read_to, LedgerCondition condition);

  const Client client_;
  const TopicPartition partition_;
  const LedgerOptions options_;
  LedgerState state_;

  std::mutex mutex_;  // guards the rest
  std::condition_variable call_left_;
  Line partition_changes_;  // Of two at the same time, one would always conflict.
  Line key_changes_{kMostConcurrentKeyChanges};
  std::vector<ConditionalWriter> idle_writers_;
};

Result<Decision> LedgerCore::Change(const std::function<Decision()>& decide,
                                    LedgerCondition condition) {
  Line& line = condition == LedgerCondition::kKeys ? key_changes_ : partition_changes_;
  const char call = 0;  // Its address identifies this call.
  const absl::Cleanup leave = [&] {
    const std::lock_guard lock(mutex_);
    std::erase(line.calls, &call);
    call_left_.notify_all();
  };
  if (Status status = AwaitTurn(line, &call); !status.ok()) return status;
  return DecideAndAppend(decide, condition);
}

Status LedgerCore::AwaitTurn(Line& line, const void* call) {
  std::unique_lock lock(mutex_);
  line.calls.push_back(call);
  const auto runs = [&] {
    return static_cast<size_t>(std::ranges::find(line.calls, call) - line.calls.begin()) <
           line.width;
  };
  while (true) {
    const uint64_t before = state_.progress();
    if (WaitFor(call_left_, lock, DeadlineAfter(options_.timeout), runs)) return {};
    if (StopRequested()) return Interrupted(RequestOutcome::kNotApplied);
    if (state_.progress() != before) continue;
    return WithOutcome(
        WithReadAdvice(Error(Reason::DEADLINE_EXCEEDED, "earlier changes of the ledger have made ",
                             "no progress for ", options_.timeout.count(), " ms")),
        RequestOutcome::kNotApplied);
  }
}

// The writer repeats an unanswered append itself, and reports a conflict only if no attempt was or
// can still be stored. Only then is it safe to decide again.
Result<Decision> LedgerCore::DecideAndAppend(const std::function<Decision()>& decide,
                                             LedgerCondition condition) {
  std::optional<MonoTime> deadline;
  for (uint32_t conflicts = 1;; ++conflicts) {
    Decision records;
    LogPosition read_to;
    Status status = state_.WhenCurrent([&](const LogPosition& position) {
      records = decide();
      read_to = position;
    });
    if (status.ok() && !records.empty()) {
      status = Append(records, read_to, condition);
      if (HasReason(status, Reason::OFFSET_CONFLICT)) {
        if (!deadline) deadline = DeadlineAfter(options_.timeout);
        if (core()->Now() >= *deadline) return status;
        PauseAfterConflicts(conflicts);
        continue;
      }
    }
    if (!status.ok()) return status;
    return records;
  }
}

Status LedgerCore::Append(const Decision& records, const LogPosition& read_to,
                          LedgerCondition condition) {
  Result<ConditionalWriter> writer = TakeWriter();
  if (!writer.ok()) return writer.status();
  Status status = condition == LedgerCondition::kKeys
                      ? writer->AppendIfKeysUnchanged(records, read_to).status()
                      : writer->Append(records, read_to).status();
  // After an interruption the writer is still busy with the append. Destroying it ends the retries.
  if (status.outcome() != RequestOutcome::kUnknown) ReturnWriter(std::move(*writer));
  return status;
}

Result<ConditionalWriter> LedgerCore::TakeWriter() {
  const std::lock_guard lock(mutex_);
  if (idle_writers_.empty())
    return ConditionalWriter::Create(client_, partition_, {options_.timeout, options_.compression});
  ConditionalWriter writer = std::move(idle_writers_.back());
  idle_writers_.pop_back();
  return writer;
}

void LedgerCore::ReturnWriter(ConditionalWriter writer) {
  const std::lock_guard lock(mutex_);
  idle_writers_.push_back(std::move(writer));
}

}  // namespace client

inline namespace v0 {
namespace header_internals {

Result<UntypedLedger> UntypedLedger::Create(const Client& client, TopicPartition partition,
                                            LogPosition start, LedgerOptions options,
                                            std::function<void()> reset,
                                            std::function<Status(const ReadRecord&)> apply) {
  if (partition.topic.empty())
    return client::Error(Reason::INVALID_REQUEST, "the ledger's partition names no topic");
  if (Status status = client::CheckLogPosition(start); !status.ok()) return status;
  options.timeout = client::RestoreMax(options.timeout);
  // The first writer checks the options.
  Result<ConditionalWriter> writer =
      ConditionalWriter::Create(client, partition, {options.timeout, options.compression});
  if (!writer.ok()) return writer.status();
  auto core = std::make_unique<client::LedgerCore>(
      client, partition, std::move(start), options,
      client::LedgerState::Program{std::move(reset), std::move(apply)});
  core->ReturnWriter(std::move(*writer));
  return UntypedLedger(std::move(core));
}

UntypedLedger::UntypedLedger(std::unique_ptr<client::LedgerCore> core) : core_(std::move(core)) {}
UntypedLedger::UntypedLedger(UntypedLedger&&) noexcept = default;

UntypedLedger& UntypedLedger::operator=(UntypedLedger&& other) noexcept {
  UntypedLedger replaced(std::move(other));
  std::swap(core_, replaced.core_);
  return *this;
}

UntypedLedger::~UntypedLedger() {
  // In a forked child, destroying the core could wait for threads that the fork has not copied.
  // NOLINTNEXTLINE(bugprone-unused-return-value): the core is leaked on purpose
  if (core_ != nullptr && core_->core()->inherited()) static_cast<void>(core_.release());
}

Status UntypedLedger::Read(const std::function<void(const LogPosition&)>& look, bool for_snapshot) {
  if (Status status = core_->state().CheckCaller(); !status.ok()) return status;
  return core_->state().WhenCurrent(look, for_snapshot);
}

Result<UntypedLedger::Decision> UntypedLedger::Change(const std::function<Decision()>& decide,
                                                      LedgerCondition condition) {
  if (Status status = core_->state().CheckCaller(); !status.ok()) return status;
  return core_->Change(decide, condition);
}

}  // namespace header_internals
}  // namespace v0
}  // namespace varve
