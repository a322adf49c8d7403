#include "server/partition/transaction_gate.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {

TransactionGate::TransactionGate(TransactionGateParts parts)
    : parts_(std::move(parts)), self_(std::make_shared<TransactionGate*>(this)) {}

TransactionGate::~TransactionGate() { *self_ = nullptr; }

void TransactionGate::Enter(std::string id, const ProducerPair& pair, Then then) {
  if (parts_.enlister == nullptr)
    return then(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker has no transactions"));
  auto& waiting = waiting_[pair];
  waiting.push_back({std::move(id), std::move(then)});
  if (waiting.size() == 1) Look(pair);
}

void TransactionGate::Review() {
  std::vector<ProducerPair> pairs;
  for (const auto& [pair, waiting] : waiting_)
    if (!asked_.contains(pair)) pairs.push_back(pair);  // others wait for their answer
  for (const ProducerPair& pair : pairs) Look(pair);
}

void TransactionGate::Forget(const ProducerPair& pair) {
  permits_.Forget(pair);
  asked_.erase(pair);
}

void TransactionGate::Clear(const absl::Status& why) {
  permits_.Clear();
  asked_.clear();
  for (auto& [pair, waiting] : std::exchange(waiting_, {}))
    for (Waiting& batch : waiting) batch.then(why);
}

void TransactionGate::Look(const ProducerPair& pair) {
  const StateItems* known = waiting_.contains(pair) ? parts_.known() : nullptr;
  if (known == nullptr) return;
  switch (permits_.Judge(pair, *known)) {
    case TransactionPermits::Verdict::kPermitted:
      return Release(pair, absl::OkStatus());
    case TransactionPermits::Verdict::kAsk:
      return Ask(pair);
    case TransactionPermits::Verdict::kAsked:
      return;
  }
}

void TransactionGate::Ask(const ProducerPair& pair) {
  permits_.Asked(pair);
  const uint64_t question = asked_[pair] = ++questions_;
  parts_.enlister->Enlist(
      waiting_.at(pair).front().id, pair, parts_.group,
      [&shard = parts_.shard, self = self_, pair, question](absl::Status answer) {
        shard.Post([self, pair, question, answer = std::move(answer)] {
          if (*self != nullptr) (*self)->OnAnswer(pair, question, answer);
        });
      });
}

void TransactionGate::OnAnswer(const ProducerPair& pair, uint64_t question,
                               const absl::Status& answer) {
  const auto asked = asked_.find(pair);
  if (asked == asked_.end() || asked->second != question) return Look(pair);
  asked_.erase(asked);
  if (answer.ok()) {
    permits_.Permit(pair);
    return Look(pair);
  }
  permits_.Refuse(pair);
  Release(pair, answer);
}

void TransactionGate::Release(const ProducerPair& pair, const absl::Status& verdict) {
  auto node = waiting_.extract(pair);
  if (node.empty()) return;
  for (Waiting& batch : node.mapped()) batch.then(verdict);
}

}  // namespace varve::server
