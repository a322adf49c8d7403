// EventCoverage: checks that an event covers every change of a leader or a replica.
#ifndef VARVE_TESTS_SIM_CLUSTER_EVENT_COVERAGE_H_
#define VARVE_TESTS_SIM_CLUSTER_EVENT_COVERAGE_H_

#include <map>
#include <set>
#include <string>
#include <utility>

#include "common/env/event_sink.h"
#include "raft/core/core.h"

namespace varve::clustersim {

// Gets the events of all brokers, and sees every step of their Raft cores.
class EventCoverage final : public EventSink {
 public:
  void Emit(const Event& event) override;
  void OnStart(GroupId group, const raft::Core& core);
  // Call it before the step's effects are delivered.
  void OnStep(GroupId group, const raft::Core& core);
  // A change of the earlier steps that no event has reported; empty if there is none.
  [[nodiscard]] std::string Missing() const { return expected_.empty() ? "" : *expected_.begin(); }

 private:
  struct Replica {
    Term leading_in;
    ConfigurationAt members;
  };
  void ExpectMembers(GroupId group, const Configuration& before, const Configuration& now);

  std::map<std::pair<GroupId, ReplicaId>, Replica> replicas_;
  std::map<GroupId, Index> newest_members_;
  std::set<std::string> expected_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_EVENT_COVERAGE_H_
