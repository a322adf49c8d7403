// HostedMember: the membership and the offset commits of a HostedConsumer.
#ifndef VARVE_SERVER_CONSUMER_HOSTED_MEMBER_H_
#define VARVE_SERVER_CONSUMER_HOSTED_MEMBER_H_

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/consumer/consumer_context.h"

namespace varve::server {

// It is an ordinary member by the rules of docs/internals/groups.md. It gives a revoked partition
// up when that has no open reply and its processed position is committed. It never joins twice.
class HostedMember {
 public:
  using Key = std::pair<std::string, uint32_t>;  // topic id and partition
  using Positions = std::vector<std::pair<HeldRef, LogPosition>>;

  class Events {
   public:
    virtual ~Events() = default;
    // The member has joined, or holds other partitions than before.
    virtual void OnAssignment(const std::vector<HeldRef>& added) = 0;
    // The member keeps this partition until it has no open reply.
    virtual void OnRevoked(const HeldRef& partition) = 0;
    // The coordinator has answered a heartbeat. Partitions may have been revoked.
    virtual void OnHeartbeat() = 0;
    // The coordinator has answered a commit.
    virtual void OnCommitted() = 0;
    // The membership has ended or cannot continue. The owner must call Close.
    virtual void OnMemberFailed(const absl::Status& why) = 0;
    // Follows Close. `commit` is OK if all processed positions are durable.
    virtual void OnClosed(const absl::Status& commit) = 0;
  };

  // `session` is random and not 0.
  HostedMember(ConsumerContext& context, uint64_t session, Events& events);

  void Join();
  void SetLoop(const v1::ManagedLoop& loop);
  // Commits the processed positions that are not committed, and gives up what is finished.
  void Commit();
  // Commits, and then leaves the group unless the member is static and `evict` is false.
  void Close(bool evict);

  // A request that is fenced by this membership, and that overrides all earlier ones.
  v1::CommitOffsetsRequest NewCommit(const Positions& positions);
  // Replaces the object of a partition that is not revoked. All work for the old one then ends.
  HeldRef Restart(const HeldRef& partition);

  // Null if the client has not been told of the partition.
  [[nodiscard]] HeldRef FindAnnounced(const std::string& topic, uint32_t partition) const;
  [[nodiscard]] const std::map<Key, HeldRef>& held() const { return held_; }
  [[nodiscard]] bool has_joined() const { return epoch_ != 0; }
  // Whether all processed positions are durable.
  [[nodiscard]] bool IsCommitted() const;
  // Whether the coordinator must still count this member, so that nobody else has its partitions.
  [[nodiscard]] bool HasLease() const;
  // UNAVAILABLE if the coordinator has not answered for clearly longer than the session timeout.
  [[nodiscard]] absl::Status CheckContact() const;
  void ListPartitions(bool only_announced,
                      google::protobuf::RepeatedPtrField<v1::TopicPartitions>* out) const;

 private:
  enum class Phase : uint8_t { kJoining, kMember, kFailed, kLeaving };

  [[nodiscard]] bool NeedsLongerRevocation() const;
  void SendHeartbeat();
  void OnHeartbeat(uint64_t number, MonoTime sent, const absl::StatusOr<v1::HeartbeatReply>& reply);
  absl::Status Assign(const v1::Assignment& assignment, std::vector<HeldRef>* added);
  void ReleaseFinished();
  void SendCommit(Positions positions);
  absl::Status TakeCommit(const Positions& positions, const v1::CommitOffsetsReply& reply);
  void Fail(const absl::Status& why);
  void Leave();
  [[nodiscard]] Nanos session_timeout() const;

  ConsumerContext& context_;
  Events& events_;
  const uint64_t session_;
  const std::string name_;
  std::optional<v1::ManagedLoop> loop_;  // It replaces that of the options.
  Phase phase_ = Phase::kJoining;
  uint64_t epoch_ = 0;
  std::map<Key, HeldRef> held_;
  uint64_t last_held_ = 0;
  uint64_t last_heartbeat_ = 0;
  MonoTime contact_;  // when the newest answered heartbeat was sent
  std::optional<MonoTime> revoking_since_;
  bool has_extended_ = false;  // The coordinator may have a longer progress timeout.
  absl::Status last_error_;
  uint64_t last_commit_ = 0;
  bool committing_ = false;  // A commit is in flight or waits for its retry.
  bool commit_again_ = false;
  absl::Status commit_refusal_;
  bool closing_ = false;
  bool evict_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_HOSTED_MEMBER_H_
