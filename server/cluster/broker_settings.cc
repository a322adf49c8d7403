#include "server/cluster/broker_settings.h"

#include <algorithm>
#include <set>
#include <utility>
#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "server/api/controller_call.h"
#include "server/cluster/setting_changes.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

std::optional<int64_t> ParseByteRate(const std::string& text) {
  constexpr size_t kLongestText = 64;
  int64_t rate = 0;
  if (text.size() > kLongestText || !absl::SimpleAtoi(text, &rate) || rate < 0) return std::nullopt;
  return rate;
}

std::vector<std::string_view> NamesIn(const ControllerCall& call) {
  const auto& request = call.alter_broker_settings();
  std::vector<std::string_view> names(request.unset().begin(), request.unset().end());
  for (const auto* settings : {&request.set(), &call.kafka().append(), &call.kafka().subtract()})
    for (const v1::TopicSetting& setting : *settings) names.emplace_back(setting.name());
  return names;
}

absl::Status NotDynamic(std::string_view name) {
  if (FindClusterSettingOfKafka(name) != nullptr)
    return MakeError(Reason::INVALID_REQUEST, name, " is not a list");
  if (FindClusterSetting(name) != nullptr)
    return MakeError(Reason::INVALID_REQUEST, "change ", name, " with 'varve cluster settings'");
  const TopicSettingRow* meant = FindTopicSetting(name);
  // Kafka's files also give times in hours or minutes.
  if (name.ends_with(".hours") || name.ends_with(".minutes"))
    meant = FindByBrokerName(StrCat(name.substr(0, name.rfind('.')), ".ms"));
  return MakeError(Reason::INVALID_REQUEST, "the broker setting ", QuotedSetting(name),
                   " cannot be changed at run time; ",
                   meant != nullptr
                       ? StrCat("use ", BrokerNameOf(*meant))
                       : "only those that DescribeConfigs does not call read-only can");
}

}  // namespace

bool IsThrottleRate(std::string_view name) {
  return std::ranges::count(kDynamicBrokerSettings, name) > 0;
}

absl::Status CheckBrokerSettings(const ControllerCall& call) {
  const auto& request = call.alter_broker_settings();
  std::set<std::string_view> seen;
  for (const std::string_view name : NamesIn(call)) {
    const bool of_cluster = request.node() != 0 && FindClusterSettingOfKafka(name) != nullptr;
    if (!IsThrottleRate(name) && FindByBrokerName(name) == nullptr && !of_cluster)
      return NotDynamic(name);
    if (!IsThrottleRate(name) && request.node() != 0)
      return MakeError(Reason::INVALID_REQUEST, name,
                       " is the same on all brokers: change it with --entity-default");
    if (!seen.insert(name).second)
      return MakeError(Reason::INVALID_REQUEST, "the request names ", name, " more than once");
  }
  for (const auto* edits : {&call.kafka().append(), &call.kafka().subtract()})
    for (const v1::TopicSetting& edit : *edits)
      if (IsThrottleRate(edit.name()))
        return MakeError(Reason::INVALID_REQUEST, edit.name(), " is not a list");
  for (const v1::TopicSetting& setting : request.set())
    if (IsThrottleRate(setting.name()) && !ParseByteRate(setting.value()))
      return MakeError(Reason::INVALID_REQUEST, setting.name(), " ", QuotedSetting(setting.value()),
                       " is not a number of bytes per second from 0 to ", INT64_MAX);
  return CheckClusterSettings(call);
}

std::optional<ControllerCall> TopicDefaultsIn(const ControllerCall& call) {
  if (std::ranges::all_of(NamesIn(call), IsThrottleRate)) return std::nullopt;
  const auto rename = [](const SettingMessages& settings, SettingMessages* out) {
    for (const v1::TopicSetting& setting : settings)
      if (const TopicSettingRow* row = FindByBrokerName(setting.name()))
        AddSetting(row->name, setting.value(), out);
  };
  ControllerCall change;
  change.mutable_kafka()->set_kafka_ranges(call.kafka().kafka_ranges());
  rename(call.alter_broker_settings().set(), change.mutable_alter_topic()->mutable_set());
  rename(call.kafka().append(), change.mutable_kafka()->mutable_append());
  rename(call.kafka().subtract(), change.mutable_kafka()->mutable_subtract());
  for (const std::string& name : call.alter_broker_settings().unset())
    if (const TopicSettingRow* row = FindByBrokerName(name))
      change.mutable_alter_topic()->add_unset(std::string(row->name));
  return change;
}

void BrokerSettings::Set(NodeId node, const std::string& name, std::string value) {
  const std::lock_guard lock(mutex_);
  values_[{node, name}] = std::move(value);
}

void BrokerSettings::Unset(NodeId node, const std::string& name) {
  const std::lock_guard lock(mutex_);
  values_.erase({node, name});
}

void BrokerSettings::Clear() {
  const std::lock_guard lock(mutex_);
  values_.clear();
}

std::optional<std::string> BrokerSettings::Find(NodeId node, std::string_view name) const {
  const std::lock_guard lock(mutex_);
  const auto at = values_.find({node, std::string(name)});
  return at == values_.end() ? std::nullopt : std::optional(at->second);
}

std::optional<int64_t> BrokerSettings::Effective(NodeId node, std::string_view name) const {
  std::optional<std::string> text = Find(node, name);
  if (!text) text = Find(NodeId{}, name);
  return text ? ParseByteRate(*text) : std::nullopt;
}

RebalanceControl BrokerSettings::rebalance_control() const {
  RebalanceControl control;
  control.paused = Find(NodeId{}, kRebalancePaused).has_value();
  control.rate = static_cast<uint64_t>(Effective(NodeId{}, kRebalanceRate).value_or(0));
  if (const auto percent = Effective(NodeId{}, kRebalanceMaxDiskUse))
    control.max_disk_use = static_cast<uint32_t>(std::min<int64_t>(*percent, 100));
  return control;
}

bool BrokerSettings::empty() const {
  const std::lock_guard lock(mutex_);
  return values_.empty();
}

}  // namespace varve::server
