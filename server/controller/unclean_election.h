// UncleanElection: the effect of the topic setting unclean.leader.election.enable.
#ifndef VARVE_SERVER_CONTROLLER_UNCLEAN_ELECTION_H_
#define VARVE_SERVER_CONTROLLER_UNCLEAN_ELECTION_H_

#include <set>
#include <utility>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

// Decides when the controller recovers a partition without an operator. The partition must be stuck
// in two reviews in a row, so that an ordinary election never causes a loss. Not thread-safe.
class UncleanElection {
 public:
  // Returns false if no review is due.
  bool BeginReview(MonoTime now) {
    if (now < next_review_) return false;
    before_ = std::exchange(stuck_, {});
    if (now > next_review_ + kInterval) before_.clear();
    next_review_ = now + kInterval;
    return true;
  }
  // Returns whether the partition is to be recovered now.
  bool NoteStuck(GroupId group) {
    stuck_.insert(group);
    return before_.contains(group);
  }

 private:
  static constexpr Nanos kInterval = 3 * kSecond;

  MonoTime next_review_;
  std::set<GroupId> before_;
  std::set<GroupId> stuck_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_UNCLEAN_ELECTION_H_
