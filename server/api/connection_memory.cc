#include "server/api/connection_memory.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/broker_memory.h"

namespace varve::server {
namespace {

// While others wait for memory, a connection must move a step of bytes within its patience.
constexpr size_t kProgressStepBytes = 128 * limits::kKiB;
constexpr size_t kTurnStepBytes = limits::kMiB;
constexpr Nanos kInputPatience = 2 * kSecond;
constexpr Nanos kOutputPatience = 5 * kSecond;
constexpr Nanos kLongestInputTurn = 20 * kSecond;
// A client has given up by then, and its hang-up may be stuck behind the bytes that wait.
constexpr Nanos kLongestInputWait = 60 * kSecond;

}  // namespace

std::string TenantOf(const RequestContext& context) {
  // No user name has a colon.
  return context.identity.method == LoginMethod::kAnonymous ? ":" + context.origin.address
                                                            : context.identity.user;
}

ConnectionMemory::ConnectionMemory(Gate* gate, std::function<std::string()> tenant,
                                   std::function<void()> wake)
    : gate_(gate) {
  account_.tenant_name = std::move(tenant);
  account_.wake = std::move(wake);
}

void ConnectionMemory::Close() {
  if (gate_ != nullptr) std::exchange(gate_, nullptr)->memory().input.Leave(account_);
}

size_t ConnectionMemory::Allowance(const InputLevel& level) {
  if (gate_ == nullptr) return SIZE_MAX;
  unfinished_ = level.unfinished;
  if (client_) client_->input_.store(level.held(), std::memory_order_relaxed);
  const size_t allowed = gate_->memory().input.Update(account_, level);
  return unfinished_ > gate_->memory().plan.connection_input ? 0 : allowed;
}

Nanos ConnectionMemory::Stall::Measure(bool applies, Nanos elapsed, uint64_t count, uint64_t step) {
  if (std::exchange(applied, applies) && applies && count - mark < step) return length += elapsed;
  mark = count;
  return length = 0;
}

absl::Status ConnectionMemory::Check(MonoTime now, const Progress& progress) {
  if (gate_ == nullptr) return absl::OkStatus();
  // A pause of the broker is not the client's fault.
  const Nanos elapsed = std::min<Nanos>(now - std::exchange(checked_at_, now), kSecond);
  absl::Status status = CheckInput(elapsed, progress);
  status.Update(CheckOutput(elapsed, progress));
  if (!status.ok()) ++gate_->memory().evictions;
  return status;
}

absl::Status ConnectionMemory::CheckInput(Nanos elapsed, const Progress& progress) {
  BrokerMemory& memory = gate_->memory();
  if (unfinished_ > memory.plan.connection_input)
    return MakeError(Reason::REQUEST_TOO_LARGE,
                     "the unfinished requests of this connection exceed the ",
                     memory.plan.connection_input, " bytes that memory.limit allows");
  const InputPool::Standing standing = memory.input.StandingOf(account_);
  const bool has_turn = standing.turn != 0;
  const bool stalled =
      input_.Measure(standing.reads && progress.awaits_client, elapsed, progress.received,
                     has_turn ? kTurnStepBytes : kProgressStepBytes) >= kInputPatience;
  if (!standing.reads && unfinished_ >= kGuaranteedInputBytes) {
    if (turn_.Measure(true, elapsed, progress.received, 1) <= kLongestInputWait)
      return absl::OkStatus();
    return MakeError(Reason::DEADLINE_EXCEEDED, "a request found no memory within ",
                     kLongestInputWait / kSecond, " s; see memory.limit");
  }
  const bool overdue = turn_.Measure(has_turn && standing.others_wait, elapsed, standing.turn, 1) >=
                       kLongestInputTurn;
  if (standing.others_wait && (stalled || (overdue && unfinished_ >= kGuaranteedInputBytes)))
    return MakeError(Reason::DEADLINE_EXCEEDED,
                     "the client was too slow to finish a request while others waited for memory");
  if (overdue) memory.input.EndTurn(account_);
  return absl::OkStatus();
}

absl::Status ConnectionMemory::CheckOutput(Nanos elapsed, const Progress& progress) {
  const Nanos stalled = output_.Measure(progress.unsent > limits::kUncountedCallBytes, elapsed,
                                        progress.sent, kProgressStepBytes);
  const size_t used = gate_->memory_used(MemoryUse::kReplies);
  const size_t share = gate_->memory_limit(MemoryUse::kReplies);
  const Nanos patience = used > 2 * share + kLargestTransferBytes ? kSecond : kOutputPatience;
  if (used <= share || stalled < patience) return absl::OkStatus();
  return MakeError(Reason::DEADLINE_EXCEEDED, "the client left ", progress.unsent,
                   " bytes unread for ", stalled / kSecond,
                   " s while the memory for replies was used up");
}

}  // namespace varve::server
