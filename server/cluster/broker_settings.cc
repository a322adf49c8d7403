#include "server/cluster/broker_settings.h"

#include <algorithm>
#include <set>
#include <utility>
#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

std::optional<int64_t> ParseByteRate(const std::string& text) {
  constexpr size_t kLongestText = 64;
  int64_t rate = 0;
  if (text.size() > kLongestText || !absl::SimpleAtoi(text, &rate) || rate < 0) return std::nullopt;
  return rate;
}

}  // namespace

absl::Status CheckBrokerSettings(const AlterBrokerSettingsRequest& request) {
  std::set<std::string_view> seen;
  const auto check_name = [&seen](std::string_view name) -> absl::Status {
    if (std::count(kDynamicBrokerSettings.begin(), kDynamicBrokerSettings.end(), name) == 0)
      return MakeError(Reason::INVALID_REQUEST, "the broker setting ", QuotedSetting(name),
                       " cannot be changed at run time; only ", kLeaderThrottleRate, " and ",
                       kFollowerThrottleRate, " can");
    if (seen.insert(name).second) return absl::OkStatus();
    return MakeError(Reason::INVALID_REQUEST, "the request names ", name, " more than once");
  };
  for (const std::string& name : request.unset) VARVE_RETURN_IF_ERROR(check_name(name));
  for (const TopicSetting& setting : request.set) {
    VARVE_RETURN_IF_ERROR(check_name(setting.name));
    if (!ParseByteRate(setting.value))
      return MakeError(Reason::INVALID_REQUEST, setting.name, " ", QuotedSetting(setting.value),
                       " is not a number of bytes per second from 0 to ", INT64_MAX);
  }
  return absl::OkStatus();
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

bool BrokerSettings::empty() const {
  const std::lock_guard lock(mutex_);
  return values_.empty();
}

}  // namespace varve::server
