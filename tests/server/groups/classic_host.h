// ClassicHost: a GroupHost at feature level 2, with the requests of Kafka clients to group "g".
#ifndef VARVE_TESTS_SERVER_GROUPS_CLASSIC_HOST_H_
#define VARVE_TESTS_SERVER_GROUPS_CLASSIC_HOST_H_

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "server/groups/classic_protocol.h"
#include "server/groups/consumer_blobs.h"
#include "server/groups/group_state.h"
#include "tests/server/groups/group_host.h"

namespace varve::server {

// Topic "t1" has four partitions. New members are called m1, m2 and so on.
class ClassicHost : public GroupHost {
 public:
  ClassicHost() {
    SetFeatureLevel(kLeastFeatureLevel);
    SetTopic(1, 4);
  }

  static ClassicJoinRequest JoinOf(std::string member = "", std::string instance = "") {
    ClassicJoinRequest request;
    request.group = "g";
    request.id = {std::move(member), std::move(instance)};
    request.session_timeout = 10 * kSecond;
    request.rebalance_timeout = 30 * kSecond;
    request.protocol_type = "consumer";
    request.protocols = {{"range", WriteSubscribedTopics({"t1"})}};
    return request;
  }
  ClassicTicket Join(const ClassicJoinRequest& request) {
    if (request.id.member.empty()) ++ids_;
    ++tickets_;
    return Collect(core->JoinClassic(times, request, StrCat("m", ids_), tickets_));
  }
  ClassicTicket Sync(const KafkaMemberId& id, int32_t generation,
                     std::vector<ClassicSyncRequest::Assignment> assignments = {}) {
    ++tickets_;
    return Collect(HandleClassicSync(
        *core, times.now, {"g", id, generation, {}, {}, std::move(assignments)}, tickets_));
  }
  // From version 5 on, the request repeats the protocol of the join's reply.
  ClassicTicket SyncAfter(const ClassicJoinReply& joined, const KafkaMemberId& id,
                          std::vector<ClassicSyncRequest::Assignment> assignments = {}) {
    ++tickets_;
    return Collect(HandleClassicSync(
        *core, times.now,
        {"g", id, joined.generation, joined.protocol_type, joined.protocol, std::move(assignments)},
        tickets_));
  }
  Reason Beat(const KafkaMemberId& id, int32_t generation) {
    return ReasonOf(HandleClassicBeat(*core, times.now, {"g", id, generation}));
  }
  Reason Leave(const KafkaMemberId& id) {
    const absl::Status status = HandleClassicLeave(*core, times.now, {"g", {id}}).results.front();
    Collect();
    return ReasonOf(status);
  }
  Reason Commit(const KafkaMemberId& id, int32_t generation, TopicPartition partition,
                int64_t offset, std::optional<OffsetTransaction> transaction = {}) {
    const absl::Status status = core->CommitKafka(
        times, {"g", id, generation, {{partition, Offset(offset), "", 0}}, std::move(transaction)});
    Fold();
    return ReasonOf(status);
  }
  void Wait(Nanos time) {
    Pass(time);
    Collect();
  }

  [[nodiscard]] Reason ErrorOf(ClassicTicket ticket) const {
    return ReasonOf(answers.at(ticket).status());
  }
  [[nodiscard]] const ClassicJoinReply& Joined(ClassicTicket ticket) const {
    return std::get<ClassicJoinReply>(answers.at(ticket).value());
  }
  [[nodiscard]] const std::string& Assigned(ClassicTicket ticket) const {
    return std::get<ClassicSyncReply>(answers.at(ticket).value()).assignment;
  }
  [[nodiscard]] const Group& group() const { return *core->Find("g"); }
  // -1: none.
  [[nodiscard]] int64_t Committed(TopicPartition partition) const {
    const auto at = group().offsets.find(partition);
    return at == group().offsets.end() ? -1 : at->second.offset.value();
  }

  std::map<ClassicTicket, absl::StatusOr<ClassicReply>> answers;

 private:
  ClassicTicket Collect(const absl::Status& refusal = {}) {
    Fold();
    if (!refusal.ok()) answers.emplace(tickets_, refusal);
    for (ClassicAnswer& answer : core->TakeClassicAnswers())
      EXPECT_TRUE(answers.emplace(answer.ticket, std::move(answer.reply)).second) << "twice";
    return tickets_;
  }

  ClassicTicket tickets_ = 0;
  int ids_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_GROUPS_CLASSIC_HOST_H_
