// RebalanceCause: why a group must assign its partitions again, and which member caused that.
#ifndef VARVE_SERVER_GROUPS_REBALANCE_CAUSE_H_
#define VARVE_SERVER_GROUPS_REBALANCE_CAUSE_H_

#include <string>
#include <string_view>

#include "common/env/clock.h"

namespace varve::server {

struct GroupMember;

struct RebalanceCause {
  // The reasons that groups of all kinds have.
  static constexpr std::string_view kJoined = "a member joined";
  static constexpr std::string_view kLeft = "a member left";
  static constexpr std::string_view kSubscribed = "a member changed its subscription";
  static constexpr std::string_view kSilent =
      "a member sent no heartbeat within its session timeout";

  std::string_view reason;  // has static storage
  std::string member = {};  // empty: no member caused it
  std::string client_id = {};
};

// Why the coordinator must remove the member now. Empty if it may stay.
std::string_view WhyExpired(const GroupMember& member, MonoTime now);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_REBALANCE_CAUSE_H_
