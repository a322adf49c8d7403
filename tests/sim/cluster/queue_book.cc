#include "tests/sim/cluster/queue_book.h"

namespace varve::clustersim {
namespace {

// The 2 s between a broker's lease and the leader's timeout, less the tick of the queue service.
constexpr Nanos kShortestExcusedFreeze = 1'900 * kMillisecond;
// A broker that wakes has this long to run what is overdue.
constexpr Nanos kWakingTime = 10 * kMillisecond;

std::string NameOfMessage(const QueueBook::Message& message) {
  return StrCat("message ", message.second, " of queue ", message.first);
}

}  // namespace

void QueueBook::OnConfirmed(const Message& message) {
  State& state = messages_[message];
  if (state.from_overtaken)
    oracle_.Violate(NameOfMessage(message), " was confirmed to an overtaken client");
  state.confirmed = true;
  ++confirmed_;
}

void QueueBook::OnDelivered(const Message& message, size_t holder, MonoTime now) {
  if (overtaken_.contains(holder))
    oracle_.Violate(NameOfMessage(message), " went to the overtaken client of broker ", holder + 1);
  const auto known = messages_.find(message);
  if (known == messages_.end())
    return oracle_.Violate(NameOfMessage(message), " was never published");
  State& state = known->second;
  redelivered_ += std::exchange(state.delivered, true) ? 1 : 0;
  if (state.rejected) return;
  if (state.gone) oracle_.Violate(NameOfMessage(message), " came again after its acknowledgement");
  if (state.holder && FrozenFor(*state.holder, now) < kShortestExcusedFreeze)
    oracle_.Violate(NameOfMessage(message), " is held on brokers ", *state.holder + 1, " and ",
                    holder + 1, " at once");
  if (state.holder) {
    const auto lease = leases_[*state.holder].lock();
    if (lease == nullptr || !lease->Expired())
      oracle_.Violate(NameOfMessage(message), " moved on while broker ", *state.holder + 1,
                      " could still hand it out");
    overtaken_.insert(*state.holder);
  }
  state.holder = holder;
}

void QueueBook::OnAcknowledgementCommitted(const Message& message) {
  State& state = messages_[message];
  state.gone = true;
  if (state.holder && !state.rejected)
    oracle_.Violate("an acknowledgement of ", NameOfMessage(message), " succeeded while broker ",
                    *state.holder + 1, " held it");
}

// A broker that has had no time to wake has been frozen throughout.
void QueueBook::OnFrozen(size_t node, MonoTime now) {
  const bool continues = FrozenFor(node, now) > 0;
  freezes_[node] = {continues ? freezes_[node].since : now, std::nullopt};
}

Nanos QueueBook::FrozenFor(size_t node, MonoTime now) const {
  const auto freeze = freezes_.find(node);
  if (freeze == freezes_.end()) return 0;
  const MonoTime until = freeze->second.until.value_or(now);
  return now - until > kWakingTime ? 0 : until - freeze->second.since;
}

void QueueBook::CheckToldInTime(size_t client, MonoTime now) {
  if (overtaken_.contains(client) && FrozenFor(client, now) == 0)
    oracle_.Violate("broker ", client + 1, " runs again and keeps its overtaken client");
}

void QueueBook::OnReleased(const Message& message, size_t holder) {
  State& state = messages_[message];
  if (state.holder == holder) state.holder.reset();
}

std::string QueueBook::Outstanding() const {
  for (const auto& [message, state] : messages_)
    if (state.confirmed && !state.acknowledged)
      return StrCat(NameOfMessage(message), " was confirmed, and is lost or stuck",
                    state.delivered ? " after a delivery" : "",
                    state.rejected ? " and a rejection" : "");
  return "";
}

}  // namespace varve::clustersim
