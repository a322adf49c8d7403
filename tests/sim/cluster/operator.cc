#include "tests/sim/cluster/operator.h"

#include <algorithm>

#include "server/cluster/catalogue.h"
#include "tests/sim/cluster/availability.h"
#include "tests/sim/cluster/mishaps.h"
#include "tests/sim/cluster/operations.h"
#include "tests/support/server/admin_calls.h"

namespace varve::clustersim {
namespace {

using server::BrokerService;

// In the order of OperatorStep.
constexpr std::array<void (*)(Operator&), kOperatorSteps> kStepFunctions = {Grow,
                                                                            Decommission,
                                                                            Replace,
                                                                            Maintain,
                                                                            RestartInTurn,
                                                                            Rebalance,
                                                                            ChangeReplication,
                                                                            ChangeTopics,
                                                                            MaintainTwoAtOnce,
                                                                            BootWithoutVolume,
                                                                            ReturnOldMachine,
                                                                            RestoreOldImage,
                                                                            FillDisk,
                                                                            LoseBrokerOfSmallDisks,
                                                                            IsolateBroker,
                                                                            StallRepeatedly,
                                                                            LoseMajorityOfFive,
                                                                            LoseMajority};

bool NeedsBulkTopic(OperatorStep step) {
  return step == OperatorStep::kRebalance || step == OperatorStep::kFullDisk ||
         step == OperatorStep::kSmallDisks;
}

}  // namespace

bool Operator::SetUp() {
  // A consumer group subscribes to the topics that are wanted at its start.
  if (world.random->OneIn(2)) world.topics["single"] = {.partitions = 2, .replicas = 1};
  if (world.options.brokers >= 3) world.topics["triple"] = {.partitions = 1, .replicas = 3};
  if (std::ranges::any_of(world.options.steps, NeedsBulkTopic))
    world.topics[kBulkTopic] = {.partitions = 4};
  if (!AwaitTopics()) return false;
  if (world.random->OneIn(8)) {
    const auto request = server::EnsureTopicCall(server::kTransactionsTopic);
    admin.Require("the creation of the transactions' partitions",
                  admin.AskController(&BrokerService::CallController, request).status());
  }
  // The group and the queues create their internal topics before the cluster changes.
  const auto idle_clients = [this]() -> std::string {
    if (world.has_group() && world.group.delivered() == 0) return "the group has read nothing";
    return world.has_queues() && world.queues.confirmed() == 0 ? "no message is confirmed" : "";
  };
  return admin.Await("the clients work", idle_clients) &&
         (world.options.brokers < 3 || AwaitHealthy());
}

bool Operator::AwaitTopics() {
  return admin.Await("the topics are as wanted", [this]() -> std::string {
    for (const auto& [name, topic] : world.topics)
      if (topic.state == KnownTopic::State::kWanted || topic.state == KnownTopic::State::kUnwanted)
        return StrCat("topic ", name, " is neither created nor deleted");
    return "";
  });
}

bool Operator::Attend(std::string_view goal,
                      absl::FunctionRef<std::string(const Diagnosis&)> obstacle) {
  return admin.Await(goal, [&] {
    const Diagnosis diagnosis = admin.Doctor();
    std::string why = obstacle(diagnosis);
    if (!why.empty()) FollowAdvice(diagnosis);
    return why;
  });
}

// Most conditions advise to wait, and the steps themselves see to disks and stopped brokers.
void Operator::FollowAdvice(const Diagnosis& diagnosis) {
  for (const server::Condition& condition : diagnosis.conditions)
    if (condition.code == ConditionCode::kReplicasLost) AcceptLoss(condition.group);
  for (const server::Condition& condition : diagnosis.conditions) {
    const auto topic = world.topics.find(condition.topic);
    if (condition.code == ConditionCode::kEssentialRack && topic != world.topics.end() &&
        topic->second.replicas > 3)
      SetReplication(topic->first, 3);
  }
  if (!diagnosis.Has(ConditionCode::kTwoReplicas)) return;
  if (world.Members().size() < 3) machines.Add();
  if (machines.Reachable().size() < 3) return;
  for (const auto& [name, topic] : world.topics)
    if (topic.replicas == 2) SetReplication(name, 3);
}

void Operator::AcceptLoss(GroupId group) {
  const server::Broker* newest = machines.Newest();
  const auto at = newest == nullptr ? std::nullopt : newest->catalogue().FindPlacement(group);
  if (!at) return;
  if (!without_majority_.contains(group)) {
    // A partition that has lost a learner is reported while its leadership is being transferred.
    admin.Wait(kSecond);
    for (const server::Condition& condition : admin.Doctor().conditions)
      if (condition.code == ConditionCode::kReplicasLost && condition.group == group)
        world.oracle.Violate("doctor reports the replicas of ", at->topic->name, "/", at->partition,
                             " as lost, although their majority has survived");
    return;
  }
  auto request = server::MoveRequestOf(at->topic->name, at->partition);
  request.set_accept_loss(true);
  // After a refusal, the condition either ends or leads here again.
  admin.AskController(server::kMovePartitionCall, request).status().IgnoreError();
}

bool Operator::AwaitHealthy() {
  return Attend("doctor reports a healthy cluster",
                [](const Diagnosis& diagnosis) { return diagnosis.text; });
}

// A broker without which some Raft group seems to have no majority, or else any.
size_t Operator::MostNeededMember() {
  const VoterCensus census(world, machines);
  std::vector<GroupId> groups = {kMetadataGroup};
  for (const server::TopicRef& topic : machines.Topics())
    for (const server::PartitionPlacement& placement : topic->partitions)
      if (!HasOneReplicaByChoice(world, topic->name)) groups.push_back(placement.group);
  for (const size_t node : world.Members())
    for (const GroupId group : groups)
      if (census.Without(group, {node}) != VoterCensus::Survivors::kMajority) return node;
  return AnyMember();
}

std::vector<std::set<size_t>> Operator::Racks() {
  const server::ClusterView& view = machines.Newest()->cluster_view();
  std::map<std::string, std::set<size_t>> members;
  std::set<std::string> staying;
  for (const server::BrokerInfo& broker : view.brokers()) {
    members[broker.rack].insert(broker.node.value() - 1);
    if (!view.LeavingFor(broker.node)) staying.insert(broker.rack);
  }
  std::vector<std::set<size_t>> racks;
  if (staying.size() >= 3)
    for (auto& [name, nodes] : members) racks.push_back(std::move(nodes));
  return racks;
}

// Brokers that miss the controller suspend themselves only after a while, so it checks twice.
bool Operator::SilenceRack(const std::set<size_t>& rack) {
  counts.Count(OperatorCounts::kRacksSilenced);
  const std::string situation = StrCat("without the rack of broker ", *rack.begin() + 1,
                                       ", which failed in a healthy cluster");
  const MonoTime end = world.Now() + 60 * kSecond;
  machines.Isolate(rack);
  if (world.random->OneIn(2)) {
    // As after a loss of power, its brokers do not reach each other either.
    for (const size_t node : rack) world.cluster.Isolate(node);
  } else if (2 * rack.size() >= world.Members().size()) {
    // By the rule for suspension, the larger side stays ready without a controller.
    monitor.SetControllerLost(true);
  }
  if (!CheckAllServe(world, machines, admin, situation)) return false;
  admin.Wait(end - world.Now());
  if (!CheckAllServe(world, machines, admin, situation + " a minute ago")) return false;
  machines.Reconnect();
  monitor.SetControllerLost(false);
  return admin.Await("the rack is back", [this] {
    const Diagnosis diagnosis = admin.Doctor();
    return diagnosis.Has(ConditionCode::kBrokerUnreachable) ? diagnosis.text : "";
  }) && AwaitHealthy();
}

bool Operator::ProveHealthy() {
  if (!AwaitHealthy()) return false;
  counts.Count(OperatorCounts::kRecoveriesChecked, surviving_.Check());
  if (world.oracle.broken()) return false;
  if (const std::vector<std::set<size_t>> racks = Racks(); !racks.empty())
    return SilenceRack(racks[world.random->Below(racks.size())]);
  if (world.Members().size() < 3) return true;
  const size_t node = MostNeededMember();
  counts.Count(OperatorCounts::kStopsWhileHealthy);
  machines.Kill(node);
  if (!CheckAllServe(world, machines, admin,
                     StrCat("without broker ", node + 1, ", which failed in a healthy cluster")))
    return false;
  if (!world.removed.contains(node)) machines.Start(node);
  // While a leaving broker is down, doctor reports its single replicas as lost.
  const auto starting = [&] {
    return world.removed.contains(node) || world.Serves(node) ? "" : "it has not started";
  };
  return admin.Await(StrCat("broker ", node + 1, " is back"), starting) && AwaitHealthy();
}

bool Operator::AwaitMoves() {
  return admin.Await("all moves are complete", [this]() -> std::string {
    const auto plan =
        admin.AskController(server::kRebalanceCall, server::RebalanceRequestOf({.dry_run = true}));
    if (!plan.ok()) return std::string(MessageOf(plan.status()));
    if (plan->active_moves() + plan->planned_moves() == 0) return "";
    return StrCat(plan->active_moves(), " are in progress, and ", plan->planned_moves(),
                  " planned");
  });
}

bool Operator::GrowTo(size_t brokers) {
  if (world.Members().size() >= brokers) return !world.oracle.broken();
  while (world.Members().size() < brokers) machines.Add();
  return ProveHealthy();
}

size_t Operator::AnyMember() {
  const std::vector<size_t> members = world.Members();
  return members[world.random->Below(members.size())];
}

bool Operator::SetReplication(const std::string& topic, uint32_t replicas) {
  const auto request = server::AlterationOf(topic, {}, replicas);
  world.topics.at(topic).replicas = replicas;
  return admin.Require(StrCat("the change of topic ", topic, " to ", replicas, " replicas"),
                       admin.AskController(server::kAlterTopicCall, request).status());
}

bool Operator::FillBulkTopic() {
  constexpr uint32_t kPadding = 20'000;
  constexpr int kBatches = 7;
  if (std::exchange(bulk_filled, true)) return true;
  for (int batch = 0; batch < kBatches; ++batch) {
    for (const server::TopicRef& topic : machines.Topics()) {
      for (uint32_t p = 0; topic->name == kBulkTopic && p < topic->partitions.size(); ++p) {
        const Place place{topic->name, PartitionId(p)};
        if (const auto leader = machines.LeaderOf(topic->partitions[p].group))
          world.Learn(World::RouteOf(place), *leader, absl::OkStatus());
        world.Produce(place, kPadding);
      }
    }
    admin.Wait(20 * kMillisecond);
  }
  // The controller learns the sizes from the next load reports.
  admin.Wait(1500 * kMillisecond);
  return !world.oracle.broken();
}

void Operator::PredictLoss(const std::set<size_t>& nodes, bool rested) {
  using Survivors = VoterCensus::Survivors;
  const VoterCensus census(world, machines);
  if (census.Without(kMetadataGroup, nodes) != Survivors::kMajority) {
    checker.Excuse(kMetadataGroup);
    surviving_.Record(kMetadataGroup, nodes);
  }
  for (const server::TopicRef& topic : machines.Topics()) {
    for (uint32_t p = 0; p < topic->partitions.size(); ++p) {
      const GroupId group = topic->partitions[p].group;
      const Survivors survivors = census.Without(group, nodes);
      if (survivors == Survivors::kMajority) continue;
      without_majority_.insert(group);
      surviving_.Record(group, nodes);
      checker.Excuse(group);
      if (rested && survivors == Survivors::kMinority) continue;
      counts.Count(OperatorCounts::kPartitionsExcused);
      world.oracle.Excuse({topic->name, PartitionId(p)});
      if (world.has_group() || server::IsInternalTopic(topic->name)) world.DismissGroupAndQueues();
    }
  }
}

void Operator::ExcuseRaftGroupsOn(size_t node) {
  if (!world.Serves(node)) return;
  for (const storage::LogStats& log : world.cluster.node(node).broker().directory().log_stats())
    checker.Excuse(log.group);
}

OperatorCounts RunOperator(World& world, Checker& checker) {
  Operator op(world, checker);
  if (!op.SetUp()) return op.counts;
  for (const OperatorStep step : world.options.steps) {
    const auto number = static_cast<size_t>(step);
    world.Note("step", number);
    op.counts.Count(kOperatorStepNames[number]);
    kStepFunctions[number](op);
    if (!op.ProveHealthy()) {
      world.oracle.Violate("that was in the step \"", kOperatorStepNames[number], "\", after ",
                           (world.Now() - MonoTime{kSecond}) / kMillisecond, " ms, with ",
                           world.Members().size(), " brokers", op.admin.Doctor().text);
      return op.counts;
    }
    op.machines.AllowNoExit();
  }
  if (op.AwaitMoves()) op.AwaitHealthy();
  return op.counts;
}

}  // namespace varve::clustersim
