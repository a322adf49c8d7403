// GroupObserver: sees what the groups of this process give their cores and get from them, so that
// whole brokers can be held against the invariants of Raft. Only a build with
// VARVE_PLANTED_DEFECTS, for tests, can be observed; elsewhere Observe is nothing.
#ifndef VARVE_RAFT_GROUP_OBSERVER_H_
#define VARVE_RAFT_GROUP_OBSERVER_H_

#include "common/base/planted_defect.h"
#include "raft/core/core.h"

namespace varve::raft {

class GroupObserver {
 public:
  virtual ~GroupObserver() = default;
  // The replica takes part from now on, with what its log held.
  virtual void OnStart(GroupId group, const Core& core) = 0;
  // Before the core takes the input.
  virtual void OnInput(GroupId group, const Core& core, const Input& input) = 0;
  // What all inputs since the last call brought about, before any of it is delivered.
  virtual void OnEffects(GroupId group, const Core& core, const Effects& effects) = 0;
};

#if VARVE_PLANTED_DEFECTS
// Of all groups; null: nobody looks. Single-threaded tests alone.
inline GroupObserver* group_observer = nullptr;
template <class Tell>
void Observe(const Tell& tell) {
  if (group_observer != nullptr) tell(*group_observer);
}
#else
template <class Tell>
void Observe(const Tell& /*tell*/) {}
#endif

}  // namespace varve::raft

#endif  // VARVE_RAFT_GROUP_OBSERVER_H_
