#include "server/queues/core/policy_keys.h"

#include <algorithm>
#include <limits>
#include <string>

#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/policy_pattern.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

// In the order of pb::QueuePolicy::Target.
constexpr std::string_view kPolicyTargets[] = {"all",           "queues",    "classic_queues",
                                               "quorum_queues", "exchanges", "streams"};

// Which value holds if a queue also has the argument, whose name is "x-" and the key.
enum class Winner : uint8_t {
  kArgument,
  kLower,  // A negative number is no limit.
  kPolicyIfQuorum,
  kNoEffect,  // The key is stored, and only selects the queue types that the policy reaches.
};

// A queue of an excluded type passes over a policy that has the key.
constexpr uint8_t kNotClassic = 1;
constexpr uint8_t kNotQuorum = 2;
constexpr uint8_t kOnlyStreams = kNotClassic | kNotQuorum;
constexpr uint8_t kOperator = 4;  // An operator policy may have the key.
constexpr uint8_t kAnyValue = 8;

struct PolicyKey {
  std::string_view name;
  Winner winner;
  uint8_t flags = 0;
  int64_t least = 0;
  int64_t most = 0;               // 0: the value is text
  std::string_view choices = {};  // empty: any name
};

constexpr int64_t kLargestPolicyNumber = std::numeric_limits<int64_t>::max();
constexpr std::string_view kAlternateExchangeKey = "alternate-exchange";
// The keys of RabbitMQ 4.2 and of its bundled plugins, and those of RabbitMQ 3's mirrored queues.
constexpr PolicyKey kPolicyKeys[] = {
    {"message-ttl", Winner::kLower, kOperator, 0, kMaxQueueDurationMs},
    {"expires", Winner::kLower, kOperator, 1, kMaxQueueDurationMs},
    {"max-length", Winner::kLower, kOperator, 0, kLargestPolicyNumber},
    {"max-length-bytes", Winner::kLower, kOperator, 0, kLargestPolicyNumber},
    {"overflow", Winner::kPolicyIfQuorum, kOperator, 0, 0,
     "drop-head, reject-publish, reject-publish-dlx"},
    {"dead-letter-exchange", Winner::kArgument},
    {"dead-letter-routing-key", Winner::kArgument},
    {"dead-letter-strategy", Winner::kArgument, kNotClassic, 0, 0, "at-most-once, at-least-once"},
    {"delivery-limit", Winner::kLower, kNotClassic | kOperator, -1, kLargestPolicyNumber},
    {"consumer-timeout", Winner::kLower, 0, 1, kMaxQueueDurationMs},
    {"varve-backoff-ms", Winner::kArgument, 0, 0, kMaxQueueDurationMs},
    {"varve-backoff-max-ms", Winner::kArgument, 0, 0, kMaxQueueDurationMs},
    {kAlternateExchangeKey, Winner::kArgument},
    {"queue-mode", Winner::kNoEffect, kNotQuorum, 0, 0, "default, lazy"},
    {"queue-version", Winner::kNoEffect, kOperator, 1, 2},
    // check-allow(vocabulary): RabbitMQ's name
    {"queue-master-locator", Winner::kNoEffect, kNotQuorum | kOperator},
    {"queue-leader-locator", Winner::kNoEffect, 0, 0, 0,
     "client-local, balanced, random, least-leaders"},
    {"max-in-memory-length", Winner::kNoEffect, kNotClassic | kOperator, 0, kLargestPolicyNumber},
    {"max-in-memory-bytes", Winner::kNoEffect, kNotClassic | kOperator, 0, kLargestPolicyNumber},
    {"target-group-size", Winner::kNoEffect, kNotClassic | kOperator, 1, kLargestPolicyNumber},
    {"max-age", Winner::kNoEffect, kOnlyStreams},
    {"initial-cluster-size", Winner::kNoEffect, kOnlyStreams, 0, kLargestPolicyNumber},
    {"stream-max-segment-size-bytes", Winner::kNoEffect, kOnlyStreams, 0, kLargestPolicyNumber},
    {"stream-filter-size-bytes", Winner::kNoEffect, 0, 16, 255},
    {"federation-upstream", Winner::kNoEffect},
    {"federation-upstream-pattern", Winner::kNoEffect},
    {"federation-upstream-set", Winner::kNoEffect},
    {"shards-per-node", Winner::kNoEffect, kAnyValue},
    {"routing-key", Winner::kNoEffect},
    {"ha-mode", Winner::kNoEffect, kNotQuorum | kOperator, 0, 0, "all, exactly, nodes"},
    {"ha-params", Winner::kNoEffect, kNotQuorum | kOperator | kAnyValue},
    {"ha-sync-mode", Winner::kNoEffect, kNotQuorum | kOperator},
    {"ha-sync-batch-size", Winner::kNoEffect, kAnyValue},
    {"ha-promote-on-shutdown", Winner::kNoEffect, kNotQuorum},
    {"ha-promote-on-failure", Winner::kNoEffect, kNotQuorum},
    {"max-priority", Winner::kNoEffect, kNotQuorum, 0, 255},
};

const PolicyKey* FindPolicyKey(std::string_view name) {
  const auto* const key = std::ranges::find(kPolicyKeys, name, &PolicyKey::name);
  return key == std::end(kPolicyKeys) ? nullptr : key;
}

// A void value counts as absent.
const pb::FieldValue* ArgumentForKey(std::string_view key, const pb::QueueDefinition& queue) {
  const pb::FieldValue* const value = FindField(queue.arguments(), StrCat("x-", key));
  return value == nullptr || value->kind_case() == pb::FieldValue::KIND_NOT_SET ? nullptr : value;
}

bool HasEffect(const PolicyKey* key, pb::QueuePolicy::Target target) {
  if (key == nullptr || key->winner == Winner::kNoEffect || target == pb::QueuePolicy::STREAMS)
    return false;
  return target == pb::QueuePolicy::ALL ||
         (key->name == kAlternateExchangeKey) == (target == pb::QueuePolicy::EXCHANGES);
}

// RabbitMQ takes longer times, any negative delivery limit and a consumer timeout of 0.
bool RabbitMqTakes(const PolicyKey& key, int64_t number) {
  if (key.winner != Winner::kLower) return false;
  return number > key.most || key.least < 0 || (key.name == "consumer-timeout" && number == 0);
}

// Empty if the value is valid.
std::string RuleBrokenBy(const PolicyKey& key, const pb::FieldValue& value, bool rabbitmq_rules) {
  if ((key.flags & kAnyValue) != 0) return "";
  if (key.most != 0) {
    const int64_t number = value.integer();
    if (value.has_integer() && ((number >= key.least && number <= key.most) ||
                                (rabbitmq_rules && RabbitMqTakes(key, number))))
      return "";
    return key.most == kLargestPolicyNumber
               ? StrCat("must be an integer of at least ", key.least)
               : StrCat("must be an integer from ", key.least, " to ", key.most);
  }
  if (key.choices.empty()) {
    if (value.has_text() && value.text().size() <= kMaxQueueNameBytes) return "";
    return StrCat("must be a string of at most ", kMaxQueueNameBytes, " bytes");
  }
  for (const absl::string_view choice : absl::StrSplit(ToAbsl(key.choices), ", "))
    if (value.text() == choice) return "";
  return StrCat("must be one of ", key.choices);
}

std::string KeysWithEffect(bool operator_policy) {
  std::string keys;
  for (const PolicyKey& key : kPolicyKeys)
    if (key.winner != Winner::kNoEffect && (!operator_policy || (key.flags & kOperator) != 0))
      keys += StrCat(keys.empty() ? "" : ", ", key.name);
  return keys;
}

absl::Status CheckPolicyEntry(const pb::FieldEntry& entry, const pb::QueuePolicy& policy,
                              bool keep_unknown_keys) {
  const std::string subject = "the policy key " + QuoteText(entry.name());
  const PolicyKey* const key = FindPolicyKey(entry.name());
  const bool is_operator = IsOperatorPolicy(policy.name());
  if (key == nullptr ? !keep_unknown_keys || entry.name().starts_with("varve-")
                     : is_operator && (key->flags & kOperator) == 0)
    return MakeError(Reason::INVALID_POLICY, subject,
                     " is not supported; the keys with an effect are ",
                     KeysWithEffect(is_operator));
  const std::string rule =
      key == nullptr ? "" : RuleBrokenBy(*key, entry.value(), policy.rabbitmq_rules());
  return rule.empty() ? absl::OkStatus() : MakeError(Reason::INVALID_POLICY, subject, " ", rule);
}

// A negative number is no limit.
bool IsLowerLimit(int64_t limit, int64_t other) {
  return limit >= 0 && (other < 0 || limit < other);
}

bool PolicyWins(const PolicyKey& key, const pb::FieldValue& value,
                const pb::QueueDefinition& queue) {
  if (key.winner == Winner::kNoEffect) return false;
  const pb::FieldValue* const argument = ArgumentForKey(key.name, queue);
  // This argument may also be text or a real number, and 0 is no limit.
  if (key.name == "consumer-timeout") {
    const int64_t own_ms = argument == nullptr ? 0 : ParseConsumerTimeout(*argument).value_or(0);
    return value.integer() > 0 && (own_ms == 0 || value.integer() < own_ms);
  }
  if (argument == nullptr) return true;
  if (key.winner == Winner::kLower) return IsLowerLimit(value.integer(), argument->integer());
  return key.winner == Winner::kPolicyIfQuorum && TypeOf(queue) == pb::QUEUE_TYPE_QUORUM;
}

}  // namespace

absl::StatusOr<pb::QueuePolicy::Target> ParsePolicyTarget(std::string_view name) {
  const auto* const found = std::ranges::find(kPolicyTargets, name.empty() ? "all" : name);
  if (found != std::end(kPolicyTargets))
    return static_cast<pb::QueuePolicy::Target>(found - std::begin(kPolicyTargets));
  return MakeError(
      Reason::INVALID_POLICY, "apply-to is ", QuoteText(name),
      " but must be one of all, queues, classic_queues, quorum_queues, streams, exchanges");
}

std::string_view PolicyTargetName(pb::QueuePolicy::Target target) {
  const auto index = static_cast<size_t>(target);
  return index < std::size(kPolicyTargets) ? kPolicyTargets[index] : "unknown";
}

absl::StatusOr<std::string> MakePolicyName(std::string_view name, bool operator_policy) {
  const auto is_control = [](unsigned char c) { return c < 0x20 || c == 0x7f; };
  if (name.empty() || name.size() > kMaxQueueNameBytes || !IsUtf8(name) ||
      std::ranges::any_of(name, is_control))
    return MakeError(Reason::INVALID_POLICY, "the policy name ", QuoteText(name), " is not 1 to ",
                     kMaxQueueNameBytes, " bytes of UTF-8 without control characters");
  return StrCat(operator_policy ? kOperatorPolicyPrefix : std::string_view(), name);
}

absl::Status CheckPolicy(const pb::QueuePolicy& policy, bool keep_unknown_keys) {
  VARVE_RETURN_IF_ERROR(MakePolicyName(PolicyNameIn(policy.name()), false).status());
  if (policy.pattern().size() > kMaxPolicyPatternBytes)
    return MakeError(Reason::INVALID_POLICY, "the pattern has ", policy.pattern().size(),
                     " bytes; the limit is ", kMaxPolicyPatternBytes);
  VARVE_RETURN_IF_ERROR(PolicyPattern(policy).Check());
  const pb::FieldTable& definition = policy.definition();
  if (definition.entries().empty())
    return MakeError(Reason::INVALID_POLICY, "the definition of a policy needs at least one key");
  if (definition.ByteSizeLong() > kMaxQueueArgumentBytes)
    return MakeError(Reason::INVALID_POLICY, "the definition of a policy may have at most ",
                     kMaxQueueArgumentBytes, " bytes");
  for (const pb::FieldEntry& entry : definition.entries()) {
    VARVE_RETURN_IF_ERROR(CheckPolicyEntry(entry, policy, keep_unknown_keys));
    if (FindField(definition, entry.name()) != &entry.value())
      return MakeError(Reason::INVALID_POLICY, "the policy key ", QuoteText(entry.name()),
                       " is given twice");
  }
  const pb::FieldValue* const first = FindField(definition, "varve-backoff-ms");
  const pb::FieldValue* const longest = FindField(definition, "varve-backoff-max-ms");
  if (first != nullptr && longest != nullptr && longest->integer() < first->integer())
    return MakeError(Reason::INVALID_POLICY,
                     "the policy key \"varve-backoff-max-ms\" must be at least varve-backoff-ms");
  return absl::OkStatus();
}

std::vector<std::string> KeysWithoutEffect(const pb::QueuePolicy& policy) {
  std::vector<std::string> keys;
  for (const pb::FieldEntry& entry : policy.definition().entries())
    if (!HasEffect(FindPolicyKey(entry.name()), policy.apply_to())) keys.push_back(entry.name());
  return keys;
}

bool HasKeyUnsupportedBy(pb::QueueType type, const pb::FieldTable& definition) {
  return std::ranges::any_of(definition.entries(), [type](const pb::FieldEntry& entry) {
    const PolicyKey* const key = FindPolicyKey(entry.name());
    if (key == nullptr || (type == pb::QUEUE_TYPE_NONE && key->winner != Winner::kNoEffect))
      return false;
    return (key->flags & (type == pb::QUEUE_TYPE_QUORUM ? kNotQuorum : kNotClassic)) != 0;
  });
}

pb::FieldTable MergeOperatorPolicy(pb::FieldTable policy, const pb::FieldTable& operator_policy) {
  for (const pb::FieldEntry& entry : operator_policy.entries()) {
    const pb::FieldValue* const own = FindField(policy, entry.name());
    bool wins = true;
    if (own != nullptr && own->has_integer() && entry.name() != "queue-version")
      wins = entry.name() == "target-group-size"
                 ? entry.value().integer() > own->integer()
                 : IsLowerLimit(entry.value().integer(), own->integer());
    if (wins) *SetField(&policy, entry.name()) = entry.value();
  }
  return policy;
}

QueueSettings SettingsUnderPolicy(const pb::QueueDefinition& queue, const pb::FieldTable& policy) {
  if (policy.entries().empty()) return ReadQueueSettings(queue);
  pb::QueueDefinition merged = queue;
  for (const pb::FieldEntry& entry : policy.entries()) {
    const PolicyKey* const key = FindPolicyKey(entry.name());
    if (key == nullptr || !PolicyWins(*key, entry.value(), queue)) continue;
    pb::FieldValue& argument = *SetField(merged.mutable_arguments(), "x-" + entry.name());
    argument = entry.value();
    if (key->most != 0) argument.set_integer(std::clamp(argument.integer(), key->least, key->most));
  }
  QueueSettings settings = ReadQueueSettings(merged);
  // A policy's maximum may be below the first back-off of the arguments, and then caps it.
  if (const pb::FieldValue* const longest = ArgumentForKey("varve-backoff-max-ms", merged))
    settings.backoff_max_ms = longest->integer();
  return settings;
}

bool OnlyPolicySets(std::string_view key, const pb::QueueDefinition& queue,
                    const pb::FieldTable& policy) {
  return FindField(policy, key) != nullptr && ArgumentForKey(key, queue) == nullptr;
}

}  // namespace varve::server::queues
