// Checker: invariants of the brokers themselves: of Raft at every step of a group, others now and
// then.
#ifndef VARVE_TESTS_SIM_CLUSTER_CHECKER_H_
#define VARVE_TESTS_SIM_CLUSTER_CHECKER_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/log/entry.h"
#include "raft/group_observer.h"
#include "tests/sim/cluster/raft_checks.h"
#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// At any time: one leader per term; what two replicas have committed up to one index ends with the
// same term and offset; folds of the metadata with the same position have the same content; a
// replica id belongs to one directory; every broker is of one cluster; the derived states of
// replicas that have folded up to one index are equal. Where whole logs are
// compared, also entry by entry.
//
// One at a time: it observes the Raft groups of all brokers, from before the first one starts. Once
// files are damaged it does not any more: what a damaged replica has forgotten shows later.
class Checker final : private raft::GroupObserver {
 public:
  explicit Checker(World& world);
  ~Checker() override;
  Checker(const Checker&) = delete;
  Checker& operator=(const Checker&) = delete;
  // Posts to every shard that runs.
  void Look();
  // When the run is over.
  void Finish();
  // The group may lose committed entries, so only its final logs are compared from now on.
  void Excuse(GroupId group);
  // An entry of a replica's log, committed there.
  void Compare(size_t node, const EntryHeader& header, uint32_t payload_crc);
  // The highest term of each group so far.
  [[nodiscard]] std::map<GroupId, Term> Terms() const;
  // Whether a leader of the group was asked to transfer its leadership at or after that time.
  [[nodiscard]] bool TransferredSince(GroupId group, MonoTime since) const;
  // When a replica of the group was last told that its disk is slow.
  [[nodiscard]] std::optional<MonoTime> LastSlowDisk(GroupId group) const;
  [[nodiscard]] uint64_t looks() const { return looks_; }
  [[nodiscard]] uint64_t compared() const { return compared_; }
  [[nodiscard]] uint64_t elections() const;
  // Steps of Raft groups that were checked.
  [[nodiscard]] uint64_t raft_steps() const;
  // How many messages other than heartbeats the replicas of each group have sent; empty when nobody
  // counts any more.
  [[nodiscard]] std::map<GroupId, uint64_t> Messages() const;

 private:
  struct Committed {
    Term term;
    Offset high_watermark;
    size_t node;
  };
  struct Group {
    std::map<Term, NodeId> leaders;
    std::map<Index, Committed> committed;
    std::map<Index, std::pair<EntryHeader, uint32_t>> entries;
    std::map<Index, StateDigest> states;
  };
  void OnStart(GroupId group, const raft::Core& core) override;
  void OnInput(GroupId group, const raft::Core& core, const raft::Input& input) override;
  void OnEffects(GroupId group, const raft::Core& core, const raft::Effects& effects) override;
  void Tell(GroupId group, absl::FunctionRef<void(RaftChecks&)> tell);
  [[nodiscard]] bool IsGone(GroupId group) const;
  void LookAt(size_t node, const server::Partition& partition);
  void LookAtBroker(size_t node);
  void LookAtPlacements(size_t node);
  void LookAtState(size_t node, const server::Partition& partition);

  World& world_;
  std::map<GroupId, Group> groups_;
  std::map<GroupId, RaftChecks> raft_;
  std::set<GroupId> gone_;  // of deleted topics, or excused
  std::set<GroupId> excused_;
  std::map<GroupId, MonoTime> transferred_at_;
  std::map<GroupId, MonoTime> slow_disk_at_;
  bool damaged_ = false;  // at any time
  std::map<Index, uint64_t> folds_;
  std::map<std::tuple<GroupId, NodeId, ReplicaEpoch>, DirectoryId> directories_;
  std::optional<ClusterId> cluster_;
  uint64_t looks_ = 0, compared_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_CHECKER_H_
