#include "tests/sim/cluster/runner.h"

#include "server/api/broker_metrics.h"
#include "tests/sim/cluster/judge.h"
#include "tests/sim/cluster/lasting_fault.h"
#include "tests/sim/cluster/operator.h"

namespace varve::clustersim {
namespace {

constexpr Nanos kScrubbing = 10 * kSecond;

constexpr Nanos kStep = 20 * kMillisecond;
constexpr Nanos kPatience = 90 * kSecond;
// What a packet of the control lane may have: no entries, but a heartbeat with many groups.
constexpr size_t kMostControlBytes = 256 << 10;

class Simulation final {
 public:
  explicit Simulation(const ClusterOptions& options)
      : world_(options), checker_(world_), storm_(world_), judge_(world_, storm_, checker_) {}
  RunResult Go();

 private:
  void Operate();
  void Weather();
  void Finish();
  void CheckTransport();
  RunResult Result();

  World world_;
  Checker checker_;
  Storm storm_;
  Judge judge_;
  OperatorCounts operated_;
};

void Simulation::Operate() {
  operated_ = RunOperator(world_, checker_);
  world_.Rest();
  if (world_.oracle.broken() || !judge_.AwaitSettled(kPatience)) return;
  judge_.CompareLogs();
  judge_.CheckGroup();
  checker_.Finish();
}

void Simulation::Weather() {
  const MonoTime end = world_.Now() + world_.options.storm;
  for (uint64_t step = 0; world_.Now() < end && !world_.oracle.broken(); ++step) {
    world_.cluster.scheduler.RunFor(kStep);
    storm_.Step();
    if (step % 5 == 0) checker_.Look();
  }
}

void Simulation::CheckTransport() {
  const sim::SimNetwork::Stats& stats = world_.cluster.network.stats();
  // One that was asked for by a connection that broke at that moment may meet the next one.
  if (stats.unasked > 2 * stats.connections)
    world_.oracle.Violate(stats.unasked, " packets were sent that no connection had asked for");
  if (stats.largest_control_packet > kMostControlBytes)
    world_.oracle.Violate("a packet of the control lane has ", stats.largest_control_packet,
                          " bytes");
}

void Simulation::Finish() {
  storm_.End();
  world_.Rest();
  // What was damaged is found by and by.
  if (world_.damaged || !world_.had_read_errors.empty())
    world_.cluster.scheduler.RunFor(kScrubbing);
  if (!judge_.AwaitSettled(kPatience)) return;
  world_.damaged.reset();
  if (world_.options.lasting_fault) {
    CheckProgressUnderLastingFault(world_, checker_);
    if (!judge_.AwaitSettled(kPatience)) return;
  }
  // Late requests arrive for some seconds more. A coordinator confirms its leadership for each.
  if (world_.options.late_one_in > 0) world_.cluster.scheduler.RunFor(7 * kSecond);
  judge_.CheckCalm();
  if (world_.options.fills_disks && !world_.oracle.broken()) {
    judge_.CheckFullDisks();
    if (!judge_.AwaitSettled(kPatience)) return;
  }
  if (world_.options.fault_gap > 0 && !world_.oracle.broken()) {
    // A broker that lost its disk has no data to lead with: nobody else may be missed.
    size_t without = world_.random->Below(world_.cluster.size());
    for (size_t i = 0; i < world_.cluster.size(); ++i)
      if (storm_.wiped(i)) without = i;
    judge_.CheckSurvives(without);
    if (!judge_.AwaitSettled(kPatience)) return;
  }
  checker_.Look();
  world_.cluster.scheduler.RunFor(kMillisecond);
  judge_.CompareLogs();
  judge_.CheckGroup();
  judge_.CheckTransactions();
  checker_.Finish();
  CheckTransport();
}

RunResult Simulation::Go() {
  world_.Work();
  if (world_.options.steps.empty()) {
    Weather();
    if (!world_.oracle.broken()) Finish();
  } else {
    Operate();
  }
  return Result();
}

RunResult Simulation::Result() {
  RunResult out;
  SimScheduler& scheduler = world_.cluster.scheduler;
  out.hash = scheduler.trace_hash();
  out.events = scheduler.events_run();
  out.operations = world_.operations;
  out.sent = world_.oracle.sent();
  out.acknowledged = world_.oracle.acknowledged();
  out.refused = world_.oracle.refused();
  out.unknown = world_.oracle.unknown();
  out.repeated = world_.repeated();
  out.found = world_.oracle.found();
  out.raft_steps = checker_.raft_steps();
  out.looks = checker_.looks();
  out.compared = checker_.compared();
  out.elections = checker_.elections();
  out.packets = world_.cluster.network.stats().packets;
  out.topics = world_.topics.size();
  out.moves = world_.moves;
  // Brokers that have restarted count from 0 again.
  for (size_t i = 0; i < world_.cluster.size(); ++i)
    if (server::SimNode& node = world_.cluster.node(i); node.has_broker())
      out.rebalanced += node.broker().metrics().rebalance.started_moves.value();
  out.committed = world_.transactions.committed();
  out.aborted = world_.transactions.aborted();
  out.late = world_.late();
  out.delivered = world_.group.delivered();
  out.delivered_again = world_.group.again();
  out.confirmed = world_.queues.confirmed();
  out.redelivered = world_.queues.redelivered();
  out.sessions_lost = world_.queues.sessions_lost;
  out.faults = storm_.counts();
  out.operated = operated_;
  out.simulated = scheduler.Now() - MonoTime{kSecond};
  out.violations = world_.oracle.violations();
  return out;
}

}  // namespace

void RunResult::Add(const RunResult& other) {
  events += other.events;
  operations += other.operations;
  sent += other.sent;
  acknowledged += other.acknowledged;
  refused += other.refused;
  unknown += other.unknown;
  repeated += other.repeated;
  found += other.found;
  raft_steps += other.raft_steps;
  looks += other.looks;
  compared += other.compared;
  elections += other.elections;
  packets += other.packets;
  topics += other.topics;
  moves += other.moves;
  rebalanced += other.rebalanced;
  committed += other.committed;
  aborted += other.aborted;
  late += other.late;
  delivered += other.delivered;
  delivered_again += other.delivered_again;
  confirmed += other.confirmed;
  redelivered += other.redelivered;
  sessions_lost += other.sessions_lost;
  for (size_t i = 0; i < kFaultKinds; ++i) faults[i] += other.faults[i];
  operated.Add(other.operated);
  simulated += other.simulated;
}

std::string RunResult::Summary() const {
  std::string out = StrCat(
      simulated / kSecond, " s simulated, ", events, " events, ", packets, " packets, ", operations,
      " requests; batches: ", sent, " sent, ", acknowledged, " acknowledged, ", refused,
      " refused, ", unknown, " unknown, ", repeated, " sent again; ", found, " records judged, ",
      compared, " entries compared, ", looks, " replicas looked at, ", raft_steps,
      " steps of Raft checked, ", elections, " leaderships, ", topics, " topics, ", moves,
      " moves, at least ", rebalanced, " automatic ones; transactions: ", committed, " committed, ",
      aborted, " aborted, ", late, " requests came late; to the group: ", delivered, " records, ",
      delivered_again, " of them again; queues: ", confirmed, " confirmed, ", redelivered,
      " redelivered, ", sessions_lost, " sessions lost; faults:");
  for (size_t i = 0; i < kFaultKinds; ++i)
    if (faults[i] > 0) out += StrCat(" ", kFaultNames[i], " ", faults[i], ",");
  return out + operated.Summary();
}

RunResult RunCluster(const ClusterOptions& options) { return Simulation(options).Go(); }

}  // namespace varve::clustersim
