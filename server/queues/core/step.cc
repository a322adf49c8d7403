#include "server/queues/core/step.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server::queues {

absl::Status BadRecord(std::string_view key) {
  return MakeError(Reason::DATA_LOSS, "the queue record ", QuoteText(key),
                   " is missing or malformed");
}

MonoTime Step::TimeOf(int64_t due_ms) const {
  constexpr int64_t kLongestWaitMs = 60'000;
  return now() +
         (std::clamp(due_ms, clock_ms(), clock_ms() + kLongestWaitMs) - clock_ms()) * kMillisecond;
}

void Step::Put(std::string key, std::string value) {
  written_ += kRecordBytes + key.size() + value.size();
  changes_.push_back({std::move(key), std::move(value)});
}

void Step::Put(std::string key, const google::protobuf::MessageLite& value) {
  Put(std::move(key), value.SerializeAsString());
}

void Step::Delete(std::string key) {
  written_ += kRecordBytes + key.size();
  changes_.push_back({std::move(key), std::nullopt});
}

pb::QueueReply* Step::AddReply(uint64_t session, uint64_t sequence) {
  pb::QueueReply* const reply = EventsFor(session).add_replies();
  reply->set_sequence(sequence);
  return reply;
}

pb::QueueConsumerNotice* Step::AddNotice(uint64_t session, uint64_t consumer,
                                         pb::QueueConsumerNotice::Kind kind) {
  pb::QueueConsumerNotice* const notice = EventsFor(session).add_notices();
  notice->set_consumer(consumer);
  notice->set_kind(kind);
  return notice;
}

bool Step::HasDeliveriesFor(uint64_t session) const {
  const auto found = events_.find(session);
  return found != events_.end() && !found->second.deliveries().empty();
}

// A message that is larger than a step goes into one that is nearly empty.
bool Step::MakeRoomFor(size_t bytes) {
  constexpr size_t kNearlyEmpty = 32 * limits::kKiB;
  const bool fits = written_ + bytes <= kBytes || written_ <= kNearlyEmpty;
  crowded_ = crowded_ || !fits;
  return fits;
}

std::map<uint64_t, pb::QueueSessionEvents> Step::TakeEvents() { return std::exchange(events_, {}); }

Changes Step::TakeChanges() {
  written_ = sent_ = 0;
  crowded_ = false;
  return std::exchange(changes_, {});
}

}  // namespace varve::server::queues
