#include "server/partition/producers/transaction_gate.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {

TransactionGate::TransactionGate(TransactionGateParts parts) : parts_(std::move(parts)) {}

void TransactionGate::Enter(std::string id, const ProducerPair& pair, Then then, bool verify_only) {
  if (parts_.enlister == nullptr)
    return then(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker has no transactions"));
  auto& waiting = waiting_[pair];
  waiting.push_back({std::move(id), std::move(then), verify_only});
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
  asked_.erase(asked_.lower_bound({pair.producer, 0}), asked_.upper_bound(pair));
}

void TransactionGate::BeginMarker(const ProducerPair& pair) {
  Forget(pair);
  permits_.BeginMarker(pair);
}

void TransactionGate::EndMarker(const ProducerPair& pair) {
  permits_.EndMarker(pair);
  Review();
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
  const Waiting& first = waiting_.at(pair).front();
  parts_.enlister->Enlist(
      first.id, pair, parts_.group, first.verify_only,
      lifetime_.GuardOn(parts_.shard,
                        std::bind_front(&TransactionGate::OnAnswer, this, pair, question)));
}

void TransactionGate::OnAnswer(const ProducerPair& pair, uint64_t question,
                               const absl::StatusOr<uint64_t>& answer) {
  const auto asked = asked_.find(pair);
  if (asked == asked_.end() || asked->second != question) return Look(pair);
  asked_.erase(asked);
  if (answer.ok()) {
    permits_.Permit(pair, *answer);
    return Look(pair);
  }
  permits_.Refuse(pair);
  // TRANSACTION_COMMITTED would promise that these records are visible, which holds only for a
  // copy.
  if (ReasonOf(answer.status()) == Reason::TRANSACTION_COMMITTED)
    return Release(pair, MakeError(Reason::INVALID_TRANSACTION_STATE, MessageOf(answer.status())));
  Release(pair, answer.status());
}

void TransactionGate::Release(const ProducerPair& pair, const absl::Status& verdict) {
  auto node = waiting_.extract(pair);
  if (node.empty()) return;
  for (Waiting& batch : node.mapped()) batch.then(verdict);
}

}  // namespace varve::server
