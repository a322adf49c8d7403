// ConsumerCore: its subscription, and what it can tell about the subscribed topics.
#include <algorithm>
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/consumer/offset_lookup.h"
#include "client/core/admin_call.h"
#include "client/core/status_mapping.h"
#include "client_wire/topic.pb.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

constexpr Nanos kTopicCheckInterval = 3 * kSecond;
// Topics that are known to exist are checked only in one of so many rounds.
constexpr uint32_t kRoundsPerFullCheck = 10;

}  // namespace

Status ConsumerCore::Subscribe(std::vector<std::string> topics, std::string pattern) {
  const ConsumerOptions changed{
      .group = options_.group, .topics = std::move(topics), .pattern = std::move(pattern)};
  if (Status status = changed.Validate(); !status.ok()) return status;
  std::lock_guard lock(mutex_);
  if (Status status = lifecycle_.Check(); !status.ok()) return status;
  subscription_.Change(changed.topics, changed.pattern, RealClock().Wall().value());
  heartbeats_.Request();
  Changed();
  Post([](ConsumerCore& self) { self.CheckTopics(false); });
  return {};
}

GroupSubscription::Topics ConsumerCore::subscription() const {
  std::lock_guard lock(mutex_);
  return subscription_.wanted();
}

std::set<std::string> ConsumerCore::HeldTopics() const {
  std::set<std::string> held;
  for (const PartitionOffset& owned : member_.Owned()) held.insert(owned.partition.topic);
  return held;
}

std::vector<std::string> ConsumerCore::missing_topics() const {
  std::lock_guard lock(mutex_);
  return subscription_.Missing(HeldTopics());
}

void ConsumerCore::WatchTopics(uint32_t round) {
  if (const std::lock_guard lock(mutex_); !lifecycle_.active()) return;
  if (topic_checks_ == 0) CheckTopics(round % kRoundsPerFullCheck == 0);
  After(kTopicCheckInterval, [round](ConsumerCore& self) { self.WatchTopics(round + 1); });
}

void ConsumerCore::CheckTopics(bool all) {
  Lock lock(mutex_);
  if (!lifecycle_.active()) return;
  const std::vector<std::string> names = subscription_.ToCheck(HeldTopics(), all);
  lock.unlock();
  for (const std::string& name : names) {
    auto request = std::make_shared<wire::GetTopicRequest>();
    request->set_name(name);
    ++topic_checks_;
    core_->Call(CallKind::kRead, "/varve.v1.TopicService/GetTopic", request,
                std::make_shared<wire::GetTopicReply>(), CallDeadline(*core_),
                [weak = weak_from_this(), name](const Status& status, const std::string&) {
                  if (const auto self = weak.lock()) self->OnTopicChecked(name, status);
                });
  }
}

void ConsumerCore::OnTopicChecked(const std::string& name, const Status& status) {
  --topic_checks_;
  if (status.retryable()) return;
  const bool missing = HasReason(status, Reason::UNKNOWN_TOPIC, Reason::INVALID_TOPIC_NAME);
  Lock lock(mutex_);
  if (lifecycle_.closing() || !subscription_.OnChecked(name, !missing)) return;
  lock.unlock();
  core_->ReportProblem(StrCat("group ", QuoteText(options_.group), " subscribes to topic ",
                              QuoteText(name), ", which does not exist"));
}

Result<std::vector<PartitionLag>> ConsumerCore::Lag(std::chrono::milliseconds timeout) const {
  std::vector<PartitionLag> lags;
  std::vector<OffsetQuery> queries;
  for (const PartitionOffset& owned : assignment()) {
    if (owned.offset < 0) continue;
    lags.push_back({owned.partition, owned.offset});
    queries.push_back({owned.partition, StartPosition::End()});
  }
  const auto ends = LookUpOffsets(core_, queries, options_.reader.isolation, timeout);
  if (!ends.ok()) return ends.status();
  for (size_t i = 0; i < lags.size(); ++i) {
    if (!(*ends)[i].status.ok()) return (*ends)[i].status;
    lags[i].end_offset = (*ends)[i].offset;
    lags[i].lag = std::max<int64_t>(lags[i].end_offset - lags[i].next_offset, 0);
  }
  return lags;
}

}  // namespace varve::client
