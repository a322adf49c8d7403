#include "client/queue/settlement_batcher.h"

#include <algorithm>

#include "client/core/status_mapping.h"
#include "client/queue/queue_wire.h"
#include "common/base/limits.h"

namespace varve::client {

void SettlementBatcher::Add(const std::vector<std::string>& receipts,
                            const QueueSettlement& settlement, Done done) {
  const auto collected = static_cast<size_t>(next_.settle().settlements_size());
  if (collected + receipts.size() > limits::kMaxRequestItems) Flush();
  for (const std::string& receipt : receipts)
    *next_.mutable_settle()->add_settlements() = SettlementToWire(receipt, settlement);
  waiting_.push_back({static_cast<int>(receipts.size()), std::move(done)});
  if (unanswered_.empty()) Flush();
}

void SettlementBatcher::Flush() {
  if (!waiting_.empty()) {
    next_.mutable_settle()->set_id(++last_id_);
    unanswered_.emplace(last_id_, std::exchange(waiting_, {}));
  }
  if (next_.has_settle()) write_(std::exchange(next_, {}));
}

void SettlementBatcher::ReportStarts(std::vector<std::string> receipts, Done done) {
  for (std::string& receipt : receipts)
    next_.mutable_settle()->add_started_receipts(std::move(receipt));
  if (done) waiting_.push_back({0, std::move(done)});
  Flush();
}

void SettlementBatcher::OnAnswer(
    uint64_t id, const google::protobuf::RepeatedPtrField<wire::QueueResult>& results) {
  const auto answered = unanswered_.extract(id);
  if (answered.empty()) return;
  if (unanswered_.empty()) Flush();
  int next = 0;
  for (const Call& call : answered.mapped()) {
    Status status;
    for (const int end = std::min(next + call.settlements, results.size()); next < end; ++next)
      if (status.ok() && results[next].has_error()) status = FromWire(results[next].error());
    call.done(std::move(status));
  }
}

void SettlementBatcher::FailAll(const Status& why) {
  next_.Clear();
  const std::vector<Call> unsent = std::exchange(waiting_, {});
  for (const auto& [id, calls] : std::exchange(unanswered_, {}))
    for (const Call& call : calls) call.done(ErrorOfWrite(why, /*in_doubt=*/true));
  for (const Call& call : unsent) call.done(WithOutcome(why, RequestOutcome::kNotApplied));
}

}  // namespace varve::client
