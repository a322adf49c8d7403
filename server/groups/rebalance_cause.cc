#include "server/groups/rebalance_cause.h"

#include "server/groups/group_state.h"

namespace varve::server {

std::string_view WhyExpired(const GroupMember& member, MonoTime now) {
  const Subscription& wants = member.subscription;
  if (member.disconnected && wants.disconnect_timeout > 0 &&
      now - *member.disconnected >= wants.disconnect_timeout)
    return "a member lost its connection";
  if (now - member.heard >= wants.session_timeout) return RebalanceCause::kSilent;
  if (!member.consumer && now - member.progressed >= wants.progress_timeout)
    return "a member made no progress within its progress timeout";
  if (member.asked && now - *member.asked >= wants.progress_timeout)
    return "a member did not release its partitions in time";
  return {};
}

}  // namespace varve::server
