#include "tests/sim/cluster/queue_book.h"

namespace varve::clustersim {
namespace {

std::string NameOfMessage(const QueueBook::Message& message) {
  return StrCat("message ", message.second, " of queue ", message.first);
}

}  // namespace

void QueueBook::OnConfirmed(const Message& message) {
  messages_[message].confirmed = true;
  ++confirmed_;
}

void QueueBook::OnDelivered(const Message& message, size_t holder,
                            const std::function<bool(size_t)>& can_know) {
  const auto known = messages_.find(message);
  if (known == messages_.end())
    return oracle_.Violate(NameOfMessage(message), " was never published");
  State& state = known->second;
  redelivered_ += std::exchange(state.delivered, true) ? 1 : 0;
  if (state.rejected) return;
  if (state.gone) oracle_.Violate(NameOfMessage(message), " came again after its acknowledgement");
  if (state.holder && can_know(*state.holder))
    oracle_.Violate(NameOfMessage(message), " is held on brokers ", *state.holder + 1, " and ",
                    holder + 1, " at once");
  state.holder = holder;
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
