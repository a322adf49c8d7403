// RaftChecks: one Raft group of whole brokers, held against the invariants of the simulator of Raft
// replicas (tests/sim/raft/checker.h) at every step.
#ifndef VARVE_TESTS_SIM_CLUSTER_RAFT_CHECKS_H_
#define VARVE_TESTS_SIM_CLUSTER_RAFT_CHECKS_H_

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/strings.h"
#include "raft/core/core.h"
#include "tests/sim/raft/checker.h"

namespace varve::clustersim {

// Hears what raft::GroupObserver hears of the group, from the start of its first replica on, and
// follows from it what each replica has written and what of that is durable.
//
// A step is all that a core was given until its effects were taken. What depends on a single input
// is checked when there was only one.
class RaftChecks final : public raftsim::Disks {
 public:
  RaftChecks();
  RaftChecks(const RaftChecks&) = delete;
  RaftChecks& operator=(const RaftChecks&) = delete;

  void OnStart(const raft::Core& core);
  void OnInput(const raft::Core& core, const raft::Input& input);
  void OnEffects(const raft::Core& core, const raft::Effects& effects);
  void AtEnd();

  // The first one, "I5: text"; after it nothing is checked any more.
  [[nodiscard]] const std::string& violation() const { return violation_; }
  [[nodiscard]] uint64_t steps() const { return steps_; }
  // Messages other than heartbeats that its replicas sent.
  [[nodiscard]] uint64_t messages() const { return messages_; }
  [[nodiscard]] const raftsim::LogImage* DurableOf(ReplicaId replica) const override;

 private:
  struct Write {
    raftsim::DiskWrite write;
    bool done = false;  // reported, but not all before it
  };
  struct Replica {
    raftsim::ReplicaState state;  // after its last step
    raftsim::LogImage written, durable;
    std::deque<Write> under_way;
    bool disk_slow = false;
    bool halted = false;       // by a failed disk: what its core says of the log is void
    bool disk_failed = false;  // before the present step, or by its first input
    std::map<raft::ProposalId, uint64_t> proposals;  // SimEntry::payload of those in the log
    std::map<raft::ReadId, uint64_t> reads;
    // Of the present step.
    size_t inputs = 0;
    std::shared_ptr<const raftsim::Packet> received;  // the only input
    Index commit;
    std::shared_ptr<const Configuration> acting;
    std::shared_ptr<const Configuration> counted;  // that acted when the commit index moved last
  };

  template <class... Pieces>
  void Violate(const Pieces&... pieces) {
    if (violation_.empty()) violation_ = StrCat(pieces...);
  }
  [[nodiscard]] static raftsim::ReplicaView ViewOf(ReplicaId id, const Replica& replica);
  // Takes over what the checkers found; whether that is nothing.
  bool Judge();
  [[nodiscard]] const raftsim::SimEntry& Committed(Index index) const {
    return ledger_.entries[index.value() - 1].entry;
  }
  void Found(const raft::Core& core);
  void CheckKept(const raft::Core& core, const Replica& before);
  [[nodiscard]] raftsim::LogImage BeginLog(const LogStart& start, const ConfigurationAt& at) const;
  raftsim::LogImage LogOf(const raft::Core& core);
  std::shared_ptr<const raftsim::LogImage> InstalledLog(const raft::InstallPoint& point);

  static void FollowCommit(const raft::Core& core, Replica* replica);
  static void Settle(Replica* replica);
  static void ReadAfter(const raft::Core& core, Replica* replica);
  void AddWrites(const raft::DiskOperation& operation, std::vector<raftsim::DiskWrite>* out);
  raftsim::SimEntry NoteWritten(const Entry& entry);
  [[nodiscard]] Offset CommittedTrim() const;
  bool Take(const raftsim::DiskWrite& write, const raftsim::ReplicaState& before, ReplicaId id,
            Replica* replica);
  void AddResult(const raft::ProposalResult& result, Replica* replica, raftsim::Outbox* out) const;
  void AddAnswers(const raft::Effects& effects, Replica* replica, raftsim::Outbox* out);

  raftsim::Ledger ledger_;
  // All that was ever written: equal index and term mean equal entries (I4).
  std::map<std::pair<Index, Term>, raftsim::SimEntry> entries_;
  std::map<std::pair<Index, Term>, std::string> batches_;  // as they were first written
  std::map<std::pair<Index, Term>, Offset> trims_;
  std::map<ReplicaId, Replica> replicas_;
  std::vector<std::unique_ptr<raftsim::Checker>> checkers_;  // the last: of single inputs
  uint64_t last_read_ = 0, steps_ = 0, messages_ = 0;
  std::string violation_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_RAFT_CHECKS_H_
