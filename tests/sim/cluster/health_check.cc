#include "tests/sim/cluster/health_check.h"

#include <algorithm>
#include <set>

#include "common/base/findings.h"
#include "common/base/health.h"

namespace varve::clustersim {
namespace {

BrokerStatement AskForStatement(Admin& admin, size_t node) {
  const auto reply = admin.Ask(node, server::kDescribeBrokerCall, v1::DescribeBrokerRequest());
  if (!reply.ok()) return MissingStatement("", reply.status().ToString());
  BrokerStatement statement;
  for (const server::Condition& condition : server::ReadConditions(reply->conditions())) {
    statement.conditions.push_back(MakeFinding<HealthFinding>(condition.code, condition.cause));
    statement.conditions.back().node = condition.node.value();
    statement.conditions.back().group_id = condition.group.value();
  }
  for (const uint64_t group : reply->served_groups()) statement.served_groups.push_back(group);
  return statement;
}

std::string FindWrongVerdict(World& world, Machines& machines, Admin& admin) {
  BrokerStatements statements;
  for (const size_t node : world.Members())
    statements[static_cast<uint32_t>(node + 1)] = AskForStatement(admin, node);
  std::set<GroupId> stopped;
  for (const HealthFinding& finding : JudgeHealth(statements).conditions) {
    const GroupId group(finding.group_id);
    if (finding.code == "replicas_lost") stopped.insert(group);
    if (finding.code != "leaderless") continue;
    if (machines.LeaderOf(group))
      return StrCat("group ", group, " has a leader, but ", finding.cause);
    stopped.insert(group);
  }
  const std::vector<size_t> reachable = machines.Reachable();
  for (const server::TopicRef& topic : machines.Topics()) {
    for (const server::PartitionPlacement& placement : topic->partitions) {
      const auto holds = [&](size_t node) {
        return placement.MayBeOn(world.cluster.node(node).id());
      };
      if (std::ranges::none_of(reachable, holds) && !stopped.contains(placement.group))
        return StrCat("group ", placement.group, " has no reachable replica, and is not reported");
    }
  }
  return "";
}

}  // namespace

bool CheckLeaderlessVerdicts(World& world, Machines& machines, Admin& admin) {
  return admin.Await(
      "doctor calls the right partitions leaderless",
      [&] { return FindWrongVerdict(world, machines, admin); }, 10 * kSecond);
}

}  // namespace varve::clustersim
