#include "client/consumer/offset_lookup.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "client/consumer/offset_request.h"
#include "client/consumer/subscribe_link.h"
#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/metadata.h"
#include "client_wire/log.pb.h"

namespace varve::client {
namespace {

using Answers = std::vector<OffsetAnswer>;

// One look-up under way: rounds of finding the leaders, then asking them. Belongs to the executor.
class OffsetLookup : public std::enable_shared_from_this<OffsetLookup> {
 public:
  OffsetLookup(ClientCore& core, const std::vector<OffsetQuery>& queries, ReadIsolation isolation,
               MonoTime deadline)
      : core_(core), queries_(queries), isolation_(isolation), deadline_(deadline) {
    const Status nothing_yet =
        WithReadAdvice(Error(Reason::DEADLINE_EXCEEDED, "no answer in time"));
    for (size_t i = 0; i < queries_.size(); ++i) {
      answers_.push_back({.partition = queries_[i].partition, .status = nothing_yet});
      open_.push_back(i);
    }
  }

  // Call once, before Start.
  void OnEnd(std::function<void(Result<Answers>)> tell) { tell_ = std::move(tell); }
  void Start() { FindLeaders(); }
  // Of queries without an answer: why.
  [[nodiscard]] const Answers& answers() const { return answers_; }

 private:
  struct Group {  // of one leader
    wire::ListOffsetsRequest request;
    std::vector<size_t> queries;
  };

  void FindLeaders();
  void OnLeaders(const std::string& topic, const Status& status,
                 std::shared_ptr<const TopicInfo> info);
  void AskLeaders();
  std::map<std::string, Group> GroupByLeader();
  void TakeAnswers(const std::vector<size_t>& queries, const Status& status,
                   const wire::ListOffsetsReply& reply);
  void EndRound();

  ClientCore& core_;
  const std::vector<OffsetQuery> queries_;
  const ReadIsolation isolation_;
  const MonoTime deadline_;
  std::function<void(Result<Answers>)> tell_;
  Answers answers_;
  std::vector<size_t> open_;  // queries that this round is about
  std::map<std::string, std::shared_ptr<const TopicInfo>> topics_;
  size_t awaited_ = 0;
  uint32_t round_ = 0;
};

void OffsetLookup::FindLeaders() {
  std::set<std::string> topics;
  for (const size_t i : open_) topics.insert(queries_[i].partition.topic);
  topics_.clear();
  awaited_ = topics.size();
  if (awaited_ == 0) return EndRound();
  for (const std::string& topic : topics) {
    core_.metadata().Refresh(topic,
                             [self = shared_from_this(), topic](const Status& status, auto info) {
                               self->OnLeaders(topic, status, std::move(info));
                             });
  }
}

void OffsetLookup::OnLeaders(const std::string& topic, const Status& status,
                             std::shared_ptr<const TopicInfo> info) {
  if (status.ok()) {
    topics_[topic] = std::move(info);
  } else {
    for (const size_t i : open_)
      if (queries_[i].partition.topic == topic) answers_[i].status = status;
  }
  // Later, because others may be told of the topic after this, and the end may drop the client.
  if (--awaited_ == 0) core_.executor().Post([self = shared_from_this()] { self->AskLeaders(); });
}

void OffsetLookup::AskLeaders() {
  const std::map<std::string, Group> groups = GroupByLeader();
  awaited_ = groups.size();
  if (awaited_ == 0) return EndRound();
  for (const auto& [address, group] : groups) {
    RequestOffsets(core_, address, group.request,
                   std::max<Nanos>(deadline_ - core_.Now(), kMillisecond),
                   [self = shared_from_this(), queries = group.queries](
                       const Status& status, const wire::ListOffsetsReply& reply) {
                     self->TakeAnswers(queries, status, reply);
                     if (--self->awaited_ == 0) self->EndRound();
                   });
  }
}

std::map<std::string, OffsetLookup::Group> OffsetLookup::GroupByLeader() {
  std::map<std::string, Group> groups;
  for (const size_t i : open_) {
    const TopicPartition& partition = queries_[i].partition;
    const auto info = topics_.find(partition.topic);
    if (info == topics_.end()) continue;
    const std::vector<std::string>& addresses = info->second->leaders;
    if (partition.partition >= addresses.size()) {
      answers_[i].status =
          Error(Reason::UNKNOWN_PARTITION, "topic \"", std::string_view(partition.topic), "\" has ",
                addresses.size(), " partitions, and no partition ", partition.partition);
    } else if (addresses[partition.partition].empty()) {
      answers_[i].status = Error(Reason::LEADER_UNKNOWN, "partition ", partition.partition,
                                 " has no leader at present");
    } else {
      Group& group = groups[addresses[partition.partition]];
      group.queries.push_back(i);
      wire::ListOffsetsItem* item = group.request.add_items();
      item->set_topic(partition.topic);
      item->set_partition(partition.partition);
      ToWire(queries_[i].position, item->mutable_position());
      RequireFeatureOf(queries_[i].position, group.request);
      group.request.set_isolation(ToWire(isolation_));
    }
  }
  return groups;
}

void OffsetLookup::TakeAnswers(const std::vector<size_t>& queries, const Status& status,
                               const wire::ListOffsetsReply& reply) {
  for (size_t k = 0; k < queries.size(); ++k) {
    OffsetAnswer& answer = answers_[queries[k]];
    answer.status = status;
    if (!status.ok()) continue;
    if (static_cast<int>(k) >= reply.results_size()) {
      answer.status = Error(Reason::INTERNAL, "the broker's reply is missing a result");
      continue;
    }
    const wire::ListOffsetsResult& result = reply.results(static_cast<int>(k));
    answer.status = WithReadAdvice(FromWire(result.error()));
    answer.offset = result.offset();
    answer.append_time_ms = result.append_time_ms();
    if (!answer.status.ok()) continue;
    answer.timestamp_ms = result.has_timestamp_ms() ? result.timestamp_ms() : -1;
    answer.leader_epoch = result.leader_epoch();
    answer.topic_id = topics_.at(answer.partition.topic)->id;
  }
}

void OffsetLookup::EndRound() {
  std::erase_if(
      open_, [&](size_t i) { return answers_[i].status.ok() || !answers_[i].status.retryable(); });
  const Nanos pause = std::min<Nanos>(++round_ * 50 * kMillisecond, kSecond);
  if (open_.empty() || core_.Now() + pause >= deadline_) return tell_(answers_);
  core_.RunAfter(pause, [self = shared_from_this()] { self->FindLeaders(); });
}

}  // namespace

void LookUpOffsets(ClientCore& core, const std::vector<OffsetQuery>& queries,
                   ReadIsolation isolation, std::chrono::milliseconds timeout,
                   std::function<void(Result<Answers>)> done) {
  const MonoTime deadline = core.Now() + ToNanos(timeout);
  const auto lookup = std::make_shared<OffsetLookup>(core, queries, isolation, deadline);
  const auto late = [lookup]() -> Result<Answers> { return lookup->answers(); };
  lookup->OnEnd(TellOnce<Result<Answers>>(core, deadline, late, std::move(done)));
  core.executor().Post([lookup] { lookup->Start(); });
}

Result<Answers> LookUpOffsets(const std::shared_ptr<ClientCore>& core,
                              const std::vector<OffsetQuery>& queries, ReadIsolation isolation,
                              std::chrono::milliseconds timeout) {
  return Await<Result<Answers>>(*core, timeout, [&](auto done) {
    LookUpOffsets(*core, queries, isolation, timeout, std::move(done));
  });
}

}  // namespace varve::client
