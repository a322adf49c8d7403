// Judges a cluster by what its brokers say, for libvarve, the command line and the console.
#ifndef VARVE_COMMON_BASE_HEALTH_H_
#define VARVE_COMMON_BASE_HEALTH_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <numeric>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

namespace varve {

// The fields of varve.v1.Condition, and the brokers that state it.
struct HealthFinding {
  std::string code;
  std::string severity;
  uint64_t age_ms = 0;
  std::string cause;
  std::string advice;
  uint32_t node = 0;
  uint64_t group_id = 0;
  std::string topic;
  uint32_t partition = 0;
  std::vector<uint32_t> stated_by;
  std::vector<uint32_t> awaited_nodes;
};

// One broker's answer to DescribeBroker.
struct BrokerStatement {
  std::optional<std::string> failure;  // "at ADDRESS did not answer: ..."; the rest is then empty
  std::vector<HealthFinding> conditions;
  std::vector<HealthFinding> notes;
  std::vector<uint64_t> served_groups;
};
using BrokerStatements = std::map<uint32_t, BrokerStatement>;  // by node

// From the position of a consequence to that of its cause, which is no consequence itself and is at
// least as severe.
using CausePositions = std::map<size_t, size_t>;

struct HealthVerdict {
  // Each once. The critical ones come first, and of those the oldest.
  std::vector<HealthFinding> conditions;
  CausePositions causes;
  std::vector<HealthFinding> notes;
};

// A condition that a better witness contradicts becomes one about the broker that stated it. So the
// verdict is free of conditions only if every broker has answered and stated none.
HealthVerdict JudgeHealth(const BrokerStatements& brokers);

BrokerStatement MissingStatement(const std::string& address, const std::string& error);

// The client and the broker each have their own class for varve.v1.DescribeBrokerReply.
template <class Reply>
BrokerStatement ReadStatement(const Reply& reply) {
  const auto read = [](const auto& stated) {
    std::vector<HealthFinding> findings;
    findings.reserve(static_cast<size_t>(stated.size()));
    for (const auto& one : stated) {
      findings.push_back(
          {one.code(), one.severity(), one.age_ms(), one.cause(), one.advice(), one.node(),
           one.group_id(), one.topic(), one.partition(), std::vector<uint32_t>(),
           std::vector<uint32_t>(one.awaited_nodes().begin(), one.awaited_nodes().end())});
    }
    return findings;
  };
  return {std::nullopt, read(reply.conditions()), read(reply.notes()),
          std::vector<uint64_t>(reply.served_groups().begin(), reply.served_groups().end())};
}

// The positions of the `limit` most important conditions, each cause followed by its consequences.
template <class Finding>
std::vector<size_t> DisplayOrder(const std::vector<Finding>& conditions,
                                 const CausePositions& causes, size_t limit) {
  std::vector<size_t> order(conditions.size());
  std::iota(order.begin(), order.end(), size_t{0});
  const auto importance = [&](size_t i) {
    const Finding& one = conditions[i];
    return std::tuple(one.severity != "critical", causes.count(i), one.group_id != 0,
                      one.topic.starts_with('@'), i);
  };
  std::sort(order.begin(), order.end(),
            [&](size_t a, size_t b) { return importance(a) < importance(b); });
  order.resize(std::min(limit, order.size()));
  const auto family = [&](size_t i) { return importance(causes.count(i) > 0 ? causes.at(i) : i); };
  std::stable_sort(order.begin(), order.end(),
                   [&](size_t a, size_t b) { return family(a) < family(b); });
  return order;
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_HEALTH_H_
