// Requests to a broker's GroupService, and a member that follows its answers.
#ifndef VARVE_TESTS_SUPPORT_SERVER_GROUP_CALLS_H_
#define VARVE_TESTS_SUPPORT_SERVER_GROUP_CALLS_H_

#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/api/group_service.h"
#include "tests/support/sim/sim_scheduler.h"
#include "varve/v1/group.pb.h"

namespace varve::server {

// Runs until the request is answered.
template <class Answer, class Request>
absl::StatusOr<Answer> AskGroups(SimScheduler& scheduler, GroupService& service,
                                 void (GroupService::*method)(RequestContext, Request,
                                                              Reply<Answer>),
                                 Request request) {
  RequestContext context;
  context.listener = "sim";
  context.client_id = "test";
  context.deadline = scheduler.Now() + 30 * kSecond;
  context.cancellation = std::make_shared<Cancellation>();
  std::optional<absl::StatusOr<Answer>> answer;
  (service.*method)(std::move(context), std::move(request), [&](absl::StatusOr<Answer> got) {
    EXPECT_FALSE(answer.has_value()) << "answered twice";
    answer = std::move(got);
  });
  EXPECT_FALSE(answer.has_value()) << "answered from within the call";
  EXPECT_TRUE(scheduler.RunUntil([&] { return answer.has_value(); }, 60 * kSecond));
  return *std::move(answer);
}

// A member by the rules of group.proto; `ask` finds the coordinator.
class ServiceMember {
 public:
  using Partitions = std::set<std::pair<std::string, uint32_t>>;
  using AskHeartbeat = std::function<absl::StatusOr<HeartbeatReply>(HeartbeatRequest)>;

  ServiceMember(std::string name, uint64_t session, std::set<std::string> topics) {
    request.group = "g";
    request.member = std::move(name);
    request.session = session;
    wants.topics = std::move(topics);
    wants.session_timeout = 10 * kSecond;
    wants.progress_timeout = 60 * kSecond;
  }
  absl::Status Beat(const AskHeartbeat& ask, Nanos max_wait = 0) {
    if (request.epoch == GroupEpoch{}) request.subscription = wants;
    request.max_wait = max_wait;
    ++request.progress;
    const auto reply = ask(request);
    if (!reply.ok()) return reply.status();
    request.subscription.reset();
    request.epoch = reply->epoch;
    if (!reply->assignment) return absl::OkStatus();
    request.held = reply->assignment;  // it has nothing to finish
    assigned.clear();
    for (const TopicPartitions& topic : *reply->assignment)
      for (const PartitionId partition : topic.partitions)
        assigned.emplace(topic.topic, partition.value());
    return absl::OkStatus();
  }
  [[nodiscard]] CommitOffsetsRequest CommitOf(const std::string& topic, uint32_t partition,
                                              int64_t offset) {
    CommitOffsetsRequest commit;
    commit.group = request.group;
    commit.member = request.member;
    commit.session = request.session;
    commit.epoch = request.epoch;
    commit.number = ++commits_;
    commit.offsets.push_back({topic, {}, PartitionId(partition), Offset(offset), "", 0});
    return commit;
  }

  HeartbeatRequest request;
  Subscription wants;
  Partitions assigned;

 private:
  uint64_t commits_ = 0;
};

// A member that always has a heartbeat under way, and notes when partitions come and go.
class WaitingMember {
 public:
  using Partition = std::pair<std::string, uint32_t>;
  struct Log {
    std::map<Partition, MonoTime> stopped;  // nobody reads it since then
    std::map<Partition, Nanos> stood_still;
  };
  WaitingMember(SimScheduler& scheduler, GroupService& service, std::string name, Log& log)
      : scheduler_(scheduler),
        service_(service),
        member_(std::move(name), 1, {"orders"}),
        log_(log) {
    Beat();
  }
  ~WaitingMember() { *lives_ = false; }
  [[nodiscard]] const std::set<Partition>& assigned() const { return member_.assigned; }

 private:
  void Beat() {
    if (member_.request.epoch == GroupEpoch{}) member_.request.subscription = member_.wants;
    member_.request.max_wait = 3 * kSecond;
    ++member_.request.progress;
    RequestContext context;
    context.listener = "sim";
    context.deadline = scheduler_.Now() + 30 * kSecond;
    context.cancellation = std::make_shared<Cancellation>();
    service_.Heartbeat(std::move(context), member_.request,
                       [this, lives = lives_](absl::StatusOr<HeartbeatReply> reply) {
                         if (*lives) Take(std::move(reply));
                       });
  }
  void Take(absl::StatusOr<HeartbeatReply> reply) {
    ASSERT_TRUE(reply.ok()) << reply.status();
    const auto before = member_.assigned;
    EXPECT_TRUE(member_.Beat([&](const HeartbeatRequest&) { return reply; }).ok());
    const MonoTime now = scheduler_.Now();
    for (const Partition& partition : before)
      if (!member_.assigned.contains(partition)) log_.stopped[partition] = now;
    for (const Partition& partition : member_.assigned)
      if (const auto stopped = log_.stopped.extract(partition); !stopped.empty())
        log_.stood_still[partition] = now - stopped.mapped();
    Beat();
  }

  SimScheduler& scheduler_;
  GroupService& service_;
  ServiceMember member_;
  Log& log_;
  const std::shared_ptr<bool> lives_ = std::make_shared<bool>(true);
};

inline v1::DeleteGroupRequest GroupDeletionOf(const std::string& group) {
  v1::DeleteGroupRequest request;
  request.set_group(group);
  return request;
}

inline v1::ListGroupsRequest GroupPageOf(uint32_t size, const std::string& token = "") {
  v1::ListGroupsRequest request;
  request.set_page_size(size);
  request.set_page_token(token);
  return request;
}

// `to` is a target of OffsetReset in Protobuf's text format, such as "shift: -1".
inline v1::ResetOffsetsRequest GroupResetOf(const std::string& group, const std::string& topic,
                                            const std::vector<uint32_t>& partitions,
                                            const std::string& to, bool dry_run = false) {
  v1::ResetOffsetsRequest request;
  request.set_group(group);
  request.set_dry_run(dry_run);
  v1::OffsetReset* reset = request.add_resets();
  VARVE_CHECK(google::protobuf::TextFormat::ParseFromString(to, reset), to);
  reset->set_topic(topic);
  reset->mutable_partitions()->Assign(partitions.begin(), partitions.end());
  return request;
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_GROUP_CALLS_H_
