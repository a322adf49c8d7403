#include "server/queues/core/policies/policy_keys.h"

#include <algorithm>
#include <limits>
#include <string>

#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/policies/policy_pattern.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

// In the order of pb::QueuePolicy::Target.
constexpr std::string_view kPolicyTargets[] = {"all", "queues", "classic_queues", "quorum_queues",
                                               "exchanges"};

// Which value holds if a queue also has the argument, whose name is "x-" and the key.
enum class Winner : uint8_t {
  kArgument,
  kLower,  // A negative number is no limit.
  kPolicyIfQuorum,
};

struct PolicyKey {
  std::string_view name;
  Winner winner;
  int64_t least = 0;
  int64_t most = 0;               // 0: the value is text
  std::string_view choices = {};  // empty: any name
};

constexpr int64_t kLargestPolicyNumber = std::numeric_limits<int64_t>::max();
constexpr std::string_view kAlternateExchangeKey = "alternate-exchange";
constexpr PolicyKey kPolicyKeys[] = {
    {"message-ttl", Winner::kLower, 0, kMaxQueueDurationMs},
    {"expires", Winner::kLower, 1, kMaxQueueDurationMs},
    {"max-length", Winner::kLower, 0, kLargestPolicyNumber},
    {"max-length-bytes", Winner::kLower, 0, kLargestPolicyNumber},
    {"overflow", Winner::kPolicyIfQuorum, 0, 0, "drop-head, reject-publish, reject-publish-dlx"},
    {"dead-letter-exchange", Winner::kArgument},
    {"dead-letter-routing-key", Winner::kArgument},
    {"dead-letter-strategy", Winner::kArgument, 0, 0, "at-most-once, at-least-once"},
    {"delivery-limit", Winner::kLower, -1, kLargestPolicyNumber},
    {"consumer-timeout", Winner::kLower, 1, kMaxQueueDurationMs},
    {"varve-backoff-ms", Winner::kArgument, 0, kMaxQueueDurationMs},
    {"varve-backoff-max-ms", Winner::kArgument, 0, kMaxQueueDurationMs},
    {kAlternateExchangeKey, Winner::kArgument},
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

// Empty if the value is valid.
std::string RuleBrokenBy(const PolicyKey& key, const pb::FieldValue& value) {
  if (key.most != 0) {
    if (value.has_integer() && value.integer() >= key.least && value.integer() <= key.most)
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

absl::Status CheckPolicyEntry(const pb::FieldEntry& entry, pb::QueuePolicy::Target target) {
  const auto refuse = [&entry](const std::string& why) {
    return MakeError(Reason::INVALID_POLICY, "the policy key ", QuoteText(entry.name()), " ", why);
  };
  const PolicyKey* const key = FindPolicyKey(entry.name());
  if (key == nullptr) {
    std::string known;
    for (const PolicyKey& each : kPolicyKeys) known += StrCat(known.empty() ? "" : ", ", each.name);
    return refuse("is not supported; the keys are " + known);
  }
  if (target != pb::QueuePolicy::ALL &&
      (key->name == kAlternateExchangeKey) != (target == pb::QueuePolicy::EXCHANGES))
    return refuse(StrCat("has no effect on ", PolicyTargetName(target)));
  const std::string rule = RuleBrokenBy(*key, entry.value());
  return rule.empty() ? absl::OkStatus() : refuse(rule);
}

bool PolicyWins(const PolicyKey& key, const pb::FieldValue& value,
                const pb::QueueDefinition& queue) {
  const pb::FieldValue* const argument = ArgumentForKey(key.name, queue);
  if (argument == nullptr) return true;
  // This argument may also be text or a real number, and 0 is no limit.
  if (key.name == "consumer-timeout") {
    const int64_t own_ms = ParseConsumerTimeout(*argument).value_or(0);
    return own_ms == 0 || value.integer() < own_ms;
  }
  if (key.winner == Winner::kLower)
    return value.integer() >= 0 &&
           (argument->integer() < 0 || value.integer() < argument->integer());
  const pb::FieldValue* const type = ArgumentForKey("queue-type", queue);
  return key.winner == Winner::kPolicyIfQuorum && type != nullptr && type->text() == "quorum";
}

}  // namespace

absl::StatusOr<pb::QueuePolicy::Target> ParsePolicyTarget(std::string_view name) {
  const auto* const found = std::ranges::find(kPolicyTargets, name.empty() ? "all" : name);
  if (found != std::end(kPolicyTargets))
    return static_cast<pb::QueuePolicy::Target>(found - std::begin(kPolicyTargets));
  return MakeError(Reason::INVALID_POLICY, "apply-to is ", QuoteText(name),
                   " but must be one of all, queues, classic_queues, quorum_queues, exchanges");
}

std::string_view PolicyTargetName(pb::QueuePolicy::Target target) {
  const auto index = static_cast<size_t>(target);
  return index < std::size(kPolicyTargets) ? kPolicyTargets[index] : "unknown";
}

absl::Status CheckPolicy(const pb::QueuePolicy& policy) {
  const std::string_view name = PlainName(policy.name());
  const auto is_control = [](unsigned char c) { return c < 0x20 || c == 0x7f; };
  if (name.empty() || name.size() > kMaxQueueNameBytes || !IsUtf8(name) ||
      std::ranges::any_of(name, is_control))
    return MakeError(Reason::INVALID_POLICY, "the policy name ", QuoteText(name), " is not 1 to ",
                     kMaxQueueNameBytes, " bytes of UTF-8 without control characters");
  if (policy.pattern().size() > kMaxPolicyPatternBytes)
    return MakeError(Reason::INVALID_POLICY, "the pattern has ", policy.pattern().size(),
                     " bytes; the limit is ", kMaxPolicyPatternBytes);
  VARVE_RETURN_IF_ERROR(PolicyPattern(policy.pattern()).Check());
  const pb::FieldTable& definition = policy.definition();
  if (definition.entries().empty())
    return MakeError(Reason::INVALID_POLICY, "the definition of a policy needs at least one key");
  for (const pb::FieldEntry& entry : definition.entries()) {
    VARVE_RETURN_IF_ERROR(CheckPolicyEntry(entry, policy.apply_to()));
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

QueueSettings SettingsUnderPolicy(const pb::QueueDefinition& queue, const pb::FieldTable& policy) {
  if (policy.entries().empty()) return ReadQueueSettings(queue);
  pb::QueueDefinition merged = queue;
  for (const pb::FieldEntry& entry : policy.entries()) {
    const PolicyKey* const key = FindPolicyKey(entry.name());
    if (key != nullptr && PolicyWins(*key, entry.value(), queue))
      *SetField(merged.mutable_arguments(), "x-" + entry.name()) = entry.value();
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
