// GroupBook: what a consumer group owes to whoever reads with it.
#ifndef VARVE_TESTS_SIM_CLUSTER_GROUP_BOOK_H_
#define VARVE_TESTS_SIM_CLUSTER_GROUP_BOOK_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tests/sim/cluster/oracle.h"

namespace varve::clustersim {

// The promises: every record is delivered to some member at least once, in order within what one
// member reads; what was committed is found by the next member, and nobody begins behind a record
// that was never delivered. Of one group, and of logs that are not trimmed.
class GroupBook {
 public:
  explicit GroupBook(Oracle& oracle) : oracle_(oracle) {}

  // What the group has committed for sure: a member that asks now finds that, or more.
  [[nodiscard]] Offset Committed(const Place& place) const;
  // A member begins at `offset`; `known` is what Committed said when it asked.
  void Begin(const Place& place, Offset offset, Offset known);
  void Deliver(const Place& place, Offset offset);
  void Commit(const Place& place, Offset offset);
  // A member has everything up to the high watermark, and has committed that.
  void ReachEnd(const Place& place, Offset end);
  // Whether everything that was delivered is committed, and nothing more is there.
  [[nodiscard]] bool IsThrough(const std::vector<Place>& places) const {
    return Outstanding(places).empty();
  }
  // Where it is not so, in words; empty when the group is through.
  [[nodiscard]] std::string Outstanding(const std::vector<Place>& places) const;

  [[nodiscard]] uint64_t delivered() const { return delivered_; }
  // Of those the ones that came again.
  [[nodiscard]] uint64_t again() const { return again_; }
  [[nodiscard]] uint64_t distinct() const { return delivered_ - again_; }

 private:
  struct Partition {
    std::vector<bool> delivered;  // by offset
    size_t first_missing = 0;
    Offset committed;
    Offset end{-1};  // when a member was last at it
  };

  Oracle& oracle_;
  std::map<Place, Partition> partitions_;
  uint64_t delivered_ = 0, again_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_GROUP_BOOK_H_
