// ClassicGroup: the membership of one group that uses Kafka's classic protocol.
#ifndef VARVE_SERVER_GROUPS_CLASSIC_GROUP_H_
#define VARVE_SERVER_GROUPS_CLASSIC_GROUP_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/groups/classic_member.h"
#include "server/groups/group_state.h"
#include "server/groups/kafka_group_messages.h"
#include "server/groups/rebalance_cause.h"

namespace varve::server {

using ClassicReply = std::variant<ClassicJoinReply, ClassicSyncReply>;
struct ClassicAnswer {
  ClassicTicket ticket = 0;
  absl::StatusOr<ClassicReply> reply;
};

// The members meet at two barriers. All of them join, which begins a generation and names a leader;
// then all of them sync, and receive the assignments that the leader computed. The group never
// interprets an assignment. docs/internals/groups.md has the state table.
//
// A pure state machine, owned by GroupCore: time is an argument, and nothing is thread-safe. The
// owner must make the header and the changed members durable before it sends any answer.
class ClassicGroup {
 public:
  using Members = std::map<std::string, ClassicMember>;  // by member id
  struct Effects {
    std::set<std::string> members;      // whose stored value changed or went
    std::set<std::string> assignments;  // the same
    std::vector<ClassicAnswer> answers;
    uint64_t rebalances = 0;
    uint64_t members_expired = 0;
    std::vector<RebalanceCause> causes;
  };

  explicit ClassicGroup(ClassicHeader header) : header_(std::move(header)) {}

  // Stored values, members first, before Begin. DATA_LOSS.
  absl::Status LoadMember(const std::string& id, std::string_view value);
  absl::Status LoadAssignment(const std::string& id, std::string_view value);
  // Restarts every session and the timeout of a rebalance that was in progress.
  void Begin(MonoTime now);

  // With OK, the ticket gets exactly one answer in this or a later TakeEffects. The request must
  // have passed CheckClassicJoin. `new_id` is used if the member needs an id; no member may ever
  // have had it. UNKNOWN_MEMBER, MEMBER_FENCED, INCONSISTENT_GROUP_PROTOCOL, GROUP_FULL.
  absl::Status Join(MonoTime now, WallTime wall, const ClassicJoinRequest& request,
                    const std::string& new_id, ClassicTicket ticket);
  // The same promise and errors, and ILLEGAL_GENERATION, REBALANCE_IN_PROGRESS.
  absl::Status Sync(MonoTime now, const ClassicSyncRequest& request, ClassicTicket ticket);
  // UNKNOWN_MEMBER, MEMBER_FENCED, ILLEGAL_GENERATION; REBALANCE_IN_PROGRESS tells it to join.
  absl::Status Heartbeat(MonoTime now, const KafkaMemberId& id, int32_t generation);
  std::vector<absl::Status> Leave(MonoTime now, const std::vector<KafkaMemberId>& ids);
  // Every member must join again as a new one. `reason` as in RebalanceCause.
  void RemoveMembers(MonoTime now, std::string_view reason);
  // Whether the member may commit offsets now. Errors as for Heartbeat.
  absl::Status AdmitCommit(MonoTime now, const KafkaMemberId& id, int32_t generation,
                           bool transactional);
  // Applies the timeouts.
  void Tick(MonoTime now);

  Effects TakeEffects();
  // About the memory that it held at the last TakeEffects.
  [[nodiscard]] size_t bytes() const { return bytes_; }
  // A join or sync that would add more than this to bytes() is refused with OVERLOADED.
  void AllowGrowth(size_t bytes) { allowed_growth_ = bytes; }
  [[nodiscard]] const ClassicHeader& header() const { return header_; }
  [[nodiscard]] const Members& members() const { return members_; }
  // It has nothing to remember beyond its header.
  [[nodiscard]] bool idle() const { return members_.empty() && offered_ids_.empty(); }
  // The topics that its members subscribe to; absent if their metadata does not say.
  [[nodiscard]] std::optional<std::set<std::string>> SubscribedTopics() const;

 private:
  absl::StatusOr<Members::iterator> Find(const KafkaMemberId& id);
  absl::StatusOr<Members::iterator> FindInGeneration(const KafkaMemberId& id, int32_t generation);
  [[nodiscard]] absl::Status CheckFits(const ClassicJoinRequest& request,
                                       const ClassicMember* replaced) const;
  [[nodiscard]] absl::Status CheckGrowth(size_t before, size_t after) const;
  [[nodiscard]] bool OthersSupport(std::string_view protocol, const ClassicMember* except) const;

  absl::Status OfferId(MonoTime now, const ClassicJoinRequest& request, const std::string& id,
                       ClassicTicket ticket);
  void Add(MonoTime now, WallTime wall, const ClassicJoinRequest& request, const std::string& id,
           ClassicTicket ticket);
  void Rejoin(MonoTime now, const ClassicJoinRequest& request, Members::iterator at,
              ClassicTicket ticket);
  void Replace(MonoTime now, const ClassicJoinRequest& request, Members::iterator former,
               const std::string& id, ClassicTicket ticket);
  void Update(MonoTime now, const ClassicJoinRequest& request, Members::iterator at);
  void AwaitJoin(MonoTime now, ClassicMember& member, ClassicTicket ticket);
  void Remove(Members::iterator at);
  absl::Status Assign(MonoTime now, const std::vector<ClassicSyncRequest::Assignment>& assignments);

  void NoteCause(std::string_view reason, Members::iterator at) {
    effects_.causes.push_back({reason, at->first, at->second.client_id});
  }
  void Rebalance(MonoTime now);
  void TryToCompleteJoin(MonoTime now);
  void BeginGeneration(MonoTime now);
  [[nodiscard]] std::string Vote() const;
  [[nodiscard]] Nanos RebalanceTimeout() const;
  [[nodiscard]] ClassicJoinReply JoinReplyFor(const std::string& id) const;
  [[nodiscard]] ClassicSyncReply SyncReplyFor(const ClassicMember& member) const;
  // Answers the request that `waiting` names, if there is one.
  void Answer(std::optional<ClassicTicket>& waiting, absl::StatusOr<ClassicReply> reply);

  ClassicHeader header_;
  Members members_;
  std::map<std::string, std::string> instances_;  // member ids of the static members
  std::map<std::string, MonoTime> offered_ids_;   // given out, and until when they may join
  MonoTime phase_deadline_;                       // for joining, and then for syncing
  std::optional<MonoTime> initial_delay_until_;   // during the first rebalance of an empty group
  size_t bytes_ = 0;
  bool resized_ = true;  // bytes_ is out of date
  size_t allowed_growth_ = SIZE_MAX;
  Effects effects_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_CLASSIC_GROUP_H_
