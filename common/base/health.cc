#include "common/base/health.h"

#include <set>
#include <utility>

#include "common/base/findings.h"
#include "common/base/strings.h"

namespace varve {
namespace {

bool HasCode(const HealthFinding& finding, ConditionCode code) {
  return finding.code == InfoOf(code).name;
}

// Joins what several brokers state about one thing, and keeps the oldest statement's text.
class FindingMerger {
 public:
  void Add(uint32_t witness, HealthFinding finding) {
    HealthFinding& known = merged_[KeyOf(finding)];
    std::vector<uint32_t> stated_by = std::move(known.stated_by);
    if (stated_by.empty() || finding.age_ms > known.age_ms) known = std::move(finding);
    if (stated_by.empty() || stated_by.back() != witness) stated_by.push_back(witness);
    known.stated_by = std::move(stated_by);
  }
  void AddUnlessStated(const HealthFinding& finding) {
    merged_.try_emplace(KeyOf(finding), finding);
  }

  // Makes the absence of the note's broker a warning, unless a partition has stopped without it.
  void ExcuseAbsence(const HealthFinding& note) {
    using enum ConditionCode;
    for (const auto& [key, finding] : merged_)
      if (HasCode(finding, kLeaderless) && std::ranges::count(finding.awaited_nodes, note.node) > 0)
        return;
    for (auto& [key, finding] : merged_) {
      const bool absent = HasCode(finding, kBrokerUnreachable) || HasCode(finding, kNotReady);
      if (!absent || finding.node != note.node) continue;
      finding.severity = NameOf(Severity::kWarning);
      finding.advice = note.advice;
      if (HasCode(finding, kBrokerUnreachable)) finding.cause = note.cause;
    }
  }

  std::vector<HealthFinding> Take() {
    std::vector<HealthFinding> out;
    out.reserve(merged_.size());
    for (auto& entry : merged_) out.push_back(std::move(entry.second));
    std::stable_sort(out.begin(), out.end(), [](const HealthFinding& a, const HealthFinding& b) {
      return a.severity != b.severity ? a.severity < b.severity : a.age_ms > b.age_ms;
    });
    return out;
  }

 private:
  using Key = std::tuple<std::string, uint32_t, uint64_t>;
  static Key KeyOf(const HealthFinding& one) { return {one.code, one.node, one.group_id}; }

  std::map<Key, HealthFinding> merged_;
};

// What can contradict a broker's statement.
struct CounterEvidence {
  std::set<uint64_t> served_groups;
  std::set<uint32_t> connected_nodes;  // They have answered, and hear a majority of the brokers.
};

CounterEvidence GatherCounterEvidence(const BrokerStatements& brokers) {
  CounterEvidence evidence;
  for (const auto& [node, broker] : brokers) {
    if (broker.failure) continue;
    evidence.served_groups.insert(broker.served_groups.begin(), broker.served_groups.end());
    size_t missed = 0;
    for (const HealthFinding& finding : broker.conditions)
      if (HasCode(finding, ConditionCode::kBrokerUnreachable)) ++missed;
    if (2 * missed < brokers.size()) evidence.connected_nodes.insert(node);
  }
  return evidence;
}

void WeighStatement(uint32_t node, const BrokerStatement& broker, const CounterEvidence& evidence,
                    FindingMerger& merger) {
  size_t contradicted = 0;
  uint64_t oldest_ms = 0;
  for (HealthFinding finding : broker.conditions) {
    if (HasCode(finding, ConditionCode::kLeaderless) &&
        evidence.served_groups.contains(finding.group_id)) {
      ++contradicted;
      oldest_ms = std::max(oldest_ms, finding.age_ms);
      continue;
    }
    if (HasCode(finding, ConditionCode::kBrokerUnreachable) &&
        !evidence.connected_nodes.contains(node) && evidence.connected_nodes.contains(finding.node))
      finding.node = node;
    merger.Add(node, std::move(finding));
  }
  if (contradicted == 0) return;
  auto unknown = MakeFinding<HealthFinding>(
      ConditionCode::kLeaderUnknown,
      StrCat("node ", node, " knows no leader of ", contradicted,
             contradicted == 1 ? " partition" : " partitions", " that other brokers serve"));
  unknown.node = node;
  unknown.age_ms = oldest_ms;
  merger.Add(node, std::move(unknown));
}

// The position of the condition that best explains each broker's trouble.
std::map<uint32_t, size_t> FindBrokerTroubles(const std::vector<HealthFinding>& conditions) {
  using enum ConditionCode;
  std::map<uint32_t, size_t> troubles;
  for (const ConditionCode code :
       {kDiskFailed, kNotReady, kBrokerUnreachable, kDiskFull, kNotJoined, kDiskSlow}) {
    for (size_t i = 0; i < conditions.size(); ++i)
      if (HasCode(conditions[i], code)) troubles.try_emplace(conditions[i].node, i);
  }
  return troubles;
}

// The brokers whose trouble would explain the condition.
std::vector<uint32_t> ImplicatedNodes(const HealthFinding& finding) {
  using enum ConditionCode;
  for (const ConditionCode code : {kNotReady, kBrokerUnreachable, kLeaderUnknown, kCatchingUp})
    if (HasCode(finding, code)) return {finding.node};
  std::vector<uint32_t> nodes = finding.awaited_nodes;
  // A broker that is cut off awaits the others, although the trouble is its own.
  if (!nodes.empty() && HasCode(finding, kLeaderless))
    nodes.insert(nodes.end(), finding.stated_by.begin(), finding.stated_by.end());
  return nodes;
}

CausePositions LinkToCauses(const std::vector<HealthFinding>& conditions) {
  const std::map<uint32_t, size_t> troubles = FindBrokerTroubles(conditions);
  const auto critical = [&](size_t i) {
    return conditions[i].severity == NameOf(Severity::kCritical);
  };
  CausePositions causes;
  for (size_t i = 0; i < conditions.size(); ++i) {
    for (const uint32_t node : ImplicatedNodes(conditions[i])) {
      const auto trouble = troubles.find(node);
      if (trouble == troubles.end() || trouble->second == i) continue;
      if (critical(trouble->second) || !critical(i)) causes.try_emplace(i, trouble->second);
    }
  }
  return causes;
}

}  // namespace

BrokerStatement MissingStatement(const std::string& address, const std::string& error) {
  BrokerStatement statement;
  statement.failure = StrCat("at ", address, " did not answer: ", error);
  return statement;
}

HealthVerdict JudgeHealth(const BrokerStatements& brokers) {
  const CounterEvidence evidence = GatherCounterEvidence(brokers);
  FindingMerger conditions;
  FindingMerger notes;
  FindingMerger restarts;
  for (const auto& [node, broker] : brokers) {
    WeighStatement(node, broker, evidence, conditions);
    for (const HealthFinding& note : broker.notes)
      (HasCode(note, ConditionCode::kPlannedRestart) ? restarts : notes).Add(node, note);
  }
  for (const auto& [node, broker] : brokers) {
    if (!broker.failure) continue;
    auto unreachable = MakeFinding<HealthFinding>(ConditionCode::kBrokerUnreachable,
                                                  StrCat("node ", node, " ", *broker.failure));
    unreachable.node = node;
    conditions.AddUnlessStated(unreachable);
  }
  for (const HealthFinding& note : restarts.Take()) conditions.ExcuseAbsence(note);
  HealthVerdict verdict{conditions.Take(), {}, notes.Take()};
  verdict.causes = LinkToCauses(verdict.conditions);
  return verdict;
}

}  // namespace varve
