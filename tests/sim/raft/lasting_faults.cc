// L5: while a fault lasts that leaves a working majority, entries are committed and the leader
// stays. A fault that spares the leader's majority causes no election at all.
#include "tests/sim/raft/world.h"

namespace varve::raftsim {

SimTime World::SlowDownDisks() {
  const SimTime slowest = kSeconds + random_->Below(5 * kSeconds);
  const SimTime spread = random_->OneIn(2) ? 1 : slowest / 2;
  for (Node& node : nodes_) node.sync_delay = slowest - random_->Below(spread);
  return slowest;
}

SimTime World::BeginLastingFault(Node& leader) {
  const uint32_t at = Number(leader);
  const auto other =
      static_cast<uint32_t>((at + 1 + random_->Below(options_.nodes - 1)) % options_.nodes);
  const LastingFault fault = *options_.lasting;
  switch (fault) {
    case LastingFault::kSlowDisks:
      return SlowDownDisks();
    case LastingFault::kSlowDisksAndDeadLeader:
    case LastingFault::kSlowVotersAndDeadLeader: {
      const SimTime slowest = SlowDownDisks();
      if (fault == LastingFault::kSlowVotersAndDeadLeader) nodes_[other].sync_delay = 0;
      RunUntil(now_ + random_->Below(2 * slowest));
      Crash(leader);
      return slowest;
    }
    case LastingFault::kStalledDiskAndTransfer:
      nodes_[other].stalled_until = options_.fault_span - 20 * kSeconds;
      StepNode(leader, [&](Replica& r) { r.Transfer(nodes_[other].id); });
      break;
    case LastingFault::kCutLink:
    case LastingFault::kCutFromLeader:
    case LastingFault::kCutToLeader:
      if (fault != LastingFault::kCutToLeader) network_.Cut(at, other);
      if (fault != LastingFault::kCutFromLeader) network_.Cut(other, at);
      break;
    case LastingFault::kDeafLeader:
      for (uint32_t i = 0; i < options_.nodes; ++i) network_.Cut(i, at);
      break;
    case LastingFault::kMuteLeader:
      for (uint32_t i = 0; i < options_.nodes; ++i) network_.Cut(at, i);
      break;
  }
  return 0;
}

void World::RunLastingFault() {
  const auto demand = [this](bool holds, std::string_view otherwise) {
    if (!holds && result_.violation.empty())
      result_.violation =
          StrCat("L5: with lasting fault ", static_cast<int>(*options_.lasting), ", ", otherwise);
    return result_.violation.empty();
  };
  const auto leader_term = [this] { return Leader() == nullptr ? Term{} : Leader()->state.term; };
  RunUntil(15 * kSeconds);
  if (!demand(Leader() != nullptr, "there is no first leader")) return;
  Term term = leader_term();
  const SimTime sync = BeginLastingFault(*Leader());
  const LastingFault fault = *options_.lasting;
  const bool leader_stays = fault == LastingFault::kSlowDisks || fault == LastingFault::kCutLink ||
                            fault == LastingFault::kCutFromLeader ||
                            fault == LastingFault::kCutToLeader;
  if (!leader_stays) {
    RunUntil(now_ + 12 * kSeconds + 12 * sync);
    term = leader_term();
  }
  for (int window = 0; window < 3; ++window) {
    const Index before = ledger_.last();
    RunUntil(now_ + 8 * kSeconds + 2 * sync);
    demand(leader_term() == term, "the leader changed");
    demand(ledger_.last() > before, "nothing is committed");
  }
  for (Node& node : nodes_) node.sync_delay = 0;
  network_.Heal();
  for (Node& node : nodes_)
    if (!node.replica) Start(node);
}

}  // namespace varve::raftsim
