#include "client/core/unreceived_failures.h"

#include <algorithm>

#include "client/core/status_mapping.h"

namespace varve::client {

constexpr size_t kMostUnexaminedRefusals = 64;

class StatusAccess {
 public:
  static bool WasExamined(const Status& error) { return error.parts_->examined.load(); }
  static Status Duplicate(const Status& error) { return Status(StatusParts(*error.parts_)); }
};

void UnreceivedFailures::Add(ProducerId producer, uint64_t flush, const Status& error,
                             MonoTime now) {
  OfProducer& known = records_.try_emplace(producer, OfProducer{{error, now}}).first->second;
  known.last_flush = std::max(known.last_flush, flush);
  NoteLoss(error);
}

void UnreceivedFailures::NoteLoss(const Status& error) {
  if (loss_.ok() && !BlamesRecord(error)) loss_ = error;
}

void UnreceivedFailures::AddRefusal(const Status& returned, MonoTime now) {
  std::erase_if(refusals_, [](const Failure& one) { return StatusAccess::WasExamined(one.error); });
  if (refusals_.size() < kMostUnexaminedRefusals) refusals_.push_back({returned, now});
}

void UnreceivedFailures::OnFlushed(ProducerId producer, uint64_t flush) {
  const auto at = records_.find(producer);
  if (at != records_.end() && at->second.last_flush <= flush) records_.erase(at);
}

void UnreceivedFailures::OnDestroyed(ProducerId producer) {
  if (auto node = records_.extract(producer)) records_.try_emplace(nullptr, node.mapped());
}

std::optional<UnreceivedFailures::Failure> UnreceivedFailures::First() const {
  std::optional<Failure> first;
  for (const auto& [producer, known] : records_)
    if (!first || known.first.since < first->since) first = known.first;
  for (const Failure& refusal : refusals_)
    if (!StatusAccess::WasExamined(refusal.error) && (!first || refusal.since < first->since))
      first = {StatusAccess::Duplicate(refusal.error), refusal.since};
  return first;
}

}  // namespace varve::client
