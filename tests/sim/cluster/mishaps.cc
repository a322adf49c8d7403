#include "tests/sim/cluster/mishaps.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "server/cluster/catalogue.h"
#include "storage/tools/accept_loss.h"
#include "tests/sim/cluster/availability.h"
#include "tests/sim/cluster/health_check.h"
#include "tests/sim/cluster/operations.h"

namespace varve::clustersim {
namespace {

constexpr Nanos kExitPatience = 15 * kSecond;

// The way out that the process names when it exits.
void StartEmptyAfterExit(Operator& op, size_t node) {
  op.machines.AllowExit(node, [&op, node] {
    op.counts.Count(OperatorCounts::kRetiredProcesses);
    op.machines.SwapVolume(node);
    op.machines.Start(node);
  });
}

// Whether another broker counts on the process of this node.
bool IsTakenForLive(Operator& op, size_t node) {
  return std::ranges::any_of(op.machines.Reachable(), [&](size_t other) {
    const server::ClusterView& view = op.world.cluster.node(other).broker().cluster_view();
    return other != node && view.IsLive(op.world.cluster.node(node).id());
  });
}

// Starts the node on a directory that the cluster has retired, and waits for its exit.
bool RunRetired(Operator& op, size_t node) {
  if (!op.admin.Await("the others miss the stopped broker",
                      [&] { return IsTakenForLive(op, node) ? "they take it for live" : ""; }))
    return false;
  op.machines.AllowExit(node, [&op] { op.counts.Count(OperatorCounts::kRetiredProcesses); });
  op.machines.Start(node);
  const auto runs = [&] {
    // The others still exchange heartbeats with a removed broker that bootstrap.nodes names.
    if (!op.world.removed.contains(node) && IsTakenForLive(op, node))
      op.world.oracle.Violate("the retired directory of broker ", node + 1, " is taken for live");
    // A broker that learns of its removal only after its start stays up, and refuses clients.
    server::SimNode& machine = op.world.cluster.node(node);
    const bool refuses =
        op.world.removed.contains(node) && machine.ready() && !machine.broker().ready();
    if (refuses) op.machines.Kill(node);
    return machine.running() ? "it runs" : "";
  };
  return op.admin.Await(StrCat("the retired directory of broker ", node + 1, " exits"), runs,
                        kExitPatience) &&
         CheckAllServe(op.world, op.machines, op.admin, "after a retired directory has run");
}

uint64_t BulkReplicasOn(Operator& op, size_t node) {
  for (const server::TopicRef& topic : op.machines.Topics())
    if (topic->name == kBulkTopic)
      return std::ranges::count_if(topic->partitions, [&](const auto& placement) {
        return placement.OnNode(op.world.cluster.node(node).id()) != nullptr;
      });
  return 0;
}

size_t MemberWithMostBulk(Operator& op) {
  return std::ranges::max(op.world.Members(), {},
                          [&](size_t node) { return BulkReplicasOn(op, node); });
}

// `varve topic trim`
std::string TrimBulkTopic(Operator& op) {
  op.bulk_filled = false;
  for (const server::TopicRef& topic : op.machines.Topics()) {
    for (uint32_t p = 0; topic->name == kBulkTopic && p < topic->partitions.size(); ++p) {
      const Place place{topic->name, PartitionId(p)};
      const auto leader = op.machines.LeaderOf(topic->partitions[p].group);
      if (!leader) return StrCat(World::RouteOf(place), " has no leader");
      if (op.world.oracle.IsExcused(place)) continue;
      const auto request =
          server::TrimRequestOf(place.topic, op.world.oracle.KnownEnd(place), place.partition);
      op.world.oracle.TrimAsked(place, op.world.oracle.KnownEnd(place));
      const auto reply = op.admin.Ask(*leader, server::kDeleteRecordsCall, request);
      const absl::Status status = server::ItemStatusOf(reply);
      if (!status.ok()) return std::string(MessageOf(status));
    }
  }
  return "";
}

// Empty once no partition that could be rebuilt has a replica on the node.
std::string UnrepairedOn(Operator& op, size_t node) {
  for (const server::TopicRef& topic : op.machines.Topics())
    for (const server::PartitionPlacement& placement : topic->partitions)
      if (placement.replicas.size() > 1 &&
          placement.OnNode(op.world.cluster.node(node).id()) != nullptr)
        return StrCat("group ", placement.group, " has a replica there");
  return "";
}

// Lets every replica receive every record.
bool RestClients(Operator& op) {
  op.world.Rest();
  if (!op.admin.Await("the clients rest", [&] { return op.world.Outstanding(); })) return false;
  op.admin.Wait(500 * kMillisecond);
  return true;
}

// Stops the survivors, runs `varved recover` on the one with the newest metadata, and starts them.
bool RecoverController(Operator& op) {
  const std::vector<size_t> survivors = op.machines.Reachable();
  std::map<size_t, storage::LossReport> reports;
  for (const size_t node : survivors) {
    op.machines.Kill(node);
    auto report = storage::ExamineLoss(op.world.cluster.node(node).disk(), "data",
                                       storage::LossScope::kLostMajority);
    if (!op.admin.Require("the dry run of the recovery", report.status())) return false;
    reports[node] = *std::move(report);
  }
  const size_t chosen = std::ranges::max(survivors, {}, [&](size_t node) {
    const LogEnd& end = reports[node].metadata_end;
    return std::pair(end.last_term, end.last_index);
  });
  server::SimNode& machine = op.world.cluster.node(chosen);
  const uint64_t journal_bytes = op.world.options.node.directory.journal.file_bytes;
  if (!op.admin.Require("the recovery", storage::AcceptLoss(machine.disk(), "data", reports[chosen],
                                                            journal_bytes)))
    return false;
  machine.LoseFolds();
  for (const size_t node : survivors) {
    op.machines.Start(node);
    op.admin.Wait(static_cast<Nanos>(op.world.random->Below(kSecond)));
  }
  return op.admin.Await("the survivors have started", [&] {
    return op.machines.Reachable() == survivors ? "" : op.admin.Doctor().text;
  });
}

// Removes the brokers, or starts each with an empty disk or, as it turns out, with its old one.
void ReplaceLostBrokers(Operator& op, const std::set<size_t>& lost) {
  if (op.world.Members().size() >= lost.size() + 3 && op.world.random->OneIn(2)) {
    RemoveBrokers(op, lost);
    return;
  }
  for (const size_t node : lost) {
    if (op.world.random->OneIn(3)) {
      StartEmptyAfterExit(op, node);
    } else {
      op.machines.SwapVolume(node);
    }
    op.machines.Start(node);
  }
}

// The brokers that the controller names as unstable.
std::set<size_t> UnstableBrokers(Operator& op) {
  std::set<size_t> named;
  const auto reply =
      op.admin.AskController(server::kDescribeBrokerCall, v1::DescribeBrokerRequest());
  if (!op.admin.Require("the controller's description", reply.status())) return named;
  for (const server::Condition& note : server::ReadConditions(reply->notes()))
    if (note.code == ConditionCode::kBrokerUnstable) named.insert(note.node.value() - 1);
  return named;
}

}  // namespace

void BootWithoutVolume(Operator& op) {
  if (!op.GrowTo(3)) return;
  const size_t node = op.AnyMember();
  op.PredictLoss({node});
  server::SimVolume volume = op.machines.SwapVolume(node);
  op.machines.Start(node);
  // The cluster may or may not have admitted the empty directory by then.
  op.admin.Wait(static_cast<Nanos>(op.world.random->Below(4 * kSecond)));
  op.PredictLoss({node});
  op.machines.SwapVolume(node, std::move(volume));
  op.admin.ChangeUsers();
  StartEmptyAfterExit(op, node);
  op.machines.Start(node);
}

void ReturnOldMachine(Operator& op) {
  if (!op.GrowTo(3)) return;
  const size_t node = op.AnyMember();
  op.PredictLoss({node});
  server::SimVolume old = op.machines.SwapVolume(node);
  if (op.world.Members().size() > 3 && op.world.random->OneIn(2)) {
    if (!RemoveBrokers(op, {node})) return;
    op.machines.SwapVolume(node, std::move(old));
    RunRetired(op, node);
    return;
  }
  op.machines.Start(node);
  if (!op.AwaitHealthy()) return;
  // The simulated network has one address for each node id, so the new machine is off meanwhile.
  server::SimVolume current = op.machines.SwapVolume(node, std::move(old));
  if (!RunRetired(op, node)) return;
  op.machines.SwapVolume(node, std::move(current));
  op.machines.Start(node);
}

void RestoreOldImage(Operator& op) {
  if (!op.GrowTo(3)) return;
  const size_t node = op.AnyMember();
  server::SimNode& machine = op.world.cluster.node(node);
  op.ExcuseRaftGroupsOn(node);
  op.machines.Stop(node);
  const DiskImage image = machine.TakeImage();
  op.machines.Start(node);
  if (!op.AwaitHealthy() || !CheckAllServe(op.world, op.machines, op.admin, "after an image"))
    return;
  op.ExcuseRaftGroupsOn(node);
  op.PredictLoss({node});
  op.machines.Kill(node);
  machine.RestoreImage(image);
  StartEmptyAfterExit(op, node);
  const uint64_t exits = op.counts.Of(OperatorCounts::kRetiredProcesses);
  op.machines.Start(node);
  op.admin.Await(
      StrCat("broker ", node + 1, " exits because its directory is an old image"),
      [&] { return op.counts.Of(OperatorCounts::kRetiredProcesses) > exits ? "" : "it runs"; },
      kExitPatience);
}

void FillDisk(Operator& op) {
  if (!op.FillBulkTopic() || !op.AwaitMoves()) return;
  const size_t node = MemberWithMostBulk(op);
  const Place place{kBulkTopic, PartitionId(0)};
  const auto has_space = [&] {
    op.monitor.ShrinkDisk(node, 100);  // other files take whatever the broker frees
    const Diagnosis diagnosis = op.admin.Doctor();
    return diagnosis.Has(ConditionCode::kDiskFull) ? "" : StrCat("it does not", diagnosis.text);
  };
  if (!op.admin.Await("doctor reports the full disk", has_space)) return;
  // The books of a consumer group require every record.
  if (!op.world.has_group() && !op.world.oracle.IsExcused(place) &&
      op.admin.Await("the bulk topic is trimmed", [&] { return TrimBulkTopic(op); }))
    op.admin.Await("the trim has freed the disk", [&] {
      const Diagnosis diagnosis = op.admin.Doctor();
      return diagnosis.Has(ConditionCode::kDiskFull) ? diagnosis.text : "";
    });
  op.monitor.GrowAllDisks();
}

void LoseBrokerOfSmallDisks(Operator& op) {
  if (!op.GrowTo(4) || !op.FillBulkTopic() || !op.AwaitMoves()) return;
  const size_t node = MemberWithMostBulk(op);
  for (const size_t member : op.world.Members())
    op.monitor.ShrinkDisk(member, 55 + op.world.random->Below(17));
  op.machines.Kill(node);
  const auto unexplained = [&]() -> std::string {
    std::string left = UnrepairedOn(op, node);
    if (left.empty() || !op.admin.Doctor().Has(ConditionCode::kRepairWaiting)) return left;
    op.counts.Count(OperatorCounts::kRepairsThatWaited);
    return "";
  };
  op.admin.Wait(op.world.options.node.rebalance.dead_after);
  if (!op.admin.Await("the replicas are rebuilt, or doctor says that they wait", unexplained))
    return;
  op.admin.Wait(2 * kSecond);
  if (!CheckAllServe(op.world, op.machines, op.admin, "on small disks")) return;
  op.monitor.GrowAllDisks();
  if (op.admin.Await("the replicas are rebuilt on the grown disks",
                     [&] { return UnrepairedOn(op, node); }))
    op.machines.Start(node);
}

void IsolateBroker(Operator& op) {
  if (!op.GrowTo(3)) return;
  const size_t node = op.AnyMember();
  op.machines.Isolate({node});
  // This changes the metadata, and the monitor reports a broker that stays ready without that.
  if (CheckAllServe(op.world, op.machines, op.admin, StrCat("without broker ", node + 1)))
    op.admin.Await("the isolated broker is not ready", [&] {
      return op.world.cluster.node(node).broker().serving() ? "it is ready" : "";
    });
  CheckLeaderlessVerdicts(op.world, op.machines, op.admin);
  op.machines.Reconnect();
}

void StallRepeatedly(Operator& op) {
  if (!op.GrowTo(3) || !op.AwaitMoves()) return;
  const size_t node = op.AnyMember();
  for (int stall = 0; stall < 3; ++stall) {
    op.world.cluster.node(node).Freeze();
    op.admin.Wait(3 * kSecond + static_cast<Nanos>(op.world.random->Below(kSecond)));
    op.world.cluster.node(node).Thaw();
    op.admin.Wait(7 * kSecond);
  }
  // Only a minority waits, and earlier steps may have made other brokers fail more often.
  const std::set<size_t> named = UnstableBrokers(op);
  if (named.contains(node)) {
    op.admin.Await(
        StrCat("broker ", node + 1, ", which keeps stalling, leads nothing"),
        [&] { return named.size() < 3 ? LeadershipOf(op, node) : ""; }, 10 * kSecond);
  } else if (named.size() < (op.world.Members().size() - 1) / 2) {
    op.world.oracle.Violate("doctor does not name broker ", node + 1, ", which keeps stalling");
  }
}

void LoseMajorityOfFive(Operator& op) {
  if (!op.GrowTo(5)) return;
  const auto place = op.world.AnyPlace();
  if (!place || !op.SetReplication(place->topic, 5) || !op.AwaitMoves()) return;
  const GroupId group =
      *op.machines.Newest()->catalogue().FindGroup(place->topic, place->partition);
  std::vector<size_t> holders;
  if (!op.admin.Await("five replicas vote", [&] {
        holders = VoterCensus(op.world, op.machines).VotersOf(group);
        return holders.size() == 5 ? "" : "fewer do";
      }))
    return;
  for (size_t i = 1; i < holders.size(); ++i)
    std::swap(holders[i], holders[op.world.random->Below(i + 1)]);
  const std::set<size_t> lost(holders.begin(), holders.begin() + 3);
  const size_t lagging = holders[3];
  op.machines.Kill(lagging);
  if (!CheckAllServe(op.world, op.machines, op.admin, "without one of five replicas")) return;
  const bool keeps_controller = VoterCensus(op.world, op.machines).Without(kMetadataGroup, lost) ==
                                VoterCensus::Survivors::kMajority;
  op.PredictLoss(lost);
  op.monitor.SetControllerLost(true);
  for (const size_t node : lost) op.machines.SwapVolume(node);
  op.machines.Start(lagging);
  const auto starting = [&] { return op.world.Serves(lagging) ? "" : "it has not started"; };
  if (!op.admin.Await("the lagging survivor is back", starting)) return;
  if (!keeps_controller && !RecoverController(op)) return;
  op.monitor.SetControllerLost(false);
  for (const size_t node : lost) op.machines.Start(node);
  if (op.AwaitHealthy()) op.SetReplication(place->topic, 3);
}

void LoseMajority(Operator& op) {
  if (!op.GrowTo(3)) return;
  const bool rested = op.world.random->OneIn(2);
  if (rested && !RestClients(op)) return;
  const std::vector<size_t> voters = VoterCensus(op.world, op.machines).VotersOf(kMetadataGroup);
  std::set<size_t> lost;
  while (2 * lost.size() < voters.size())
    lost.insert(voters[op.world.random->Below(voters.size())]);
  op.PredictLoss(lost, rested);
  op.monitor.SetControllerLost(true);
  for (const size_t node : lost) op.machines.Kill(node);
  op.world.Work();
  op.admin.Wait(kSecond);
  if (!RecoverController(op)) return;
  op.monitor.SetControllerLost(false);
  // The partitions are recovered before or after the lost brokers are replaced.
  if (op.world.random->OneIn(2) && op.admin.ChangeUsers())
    op.Attend("no partition has lost its replicas", [](const Diagnosis& diagnosis) {
      return diagnosis.Has(ConditionCode::kReplicasLost) ? diagnosis.text : "";
    });
  ReplaceLostBrokers(op, lost);
}

}  // namespace varve::clustersim
