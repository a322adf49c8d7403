#include "server/api/share_group_service.h"

#include <optional>

#include "common/base/error.h"

namespace varve::server {

absl::StatusOr<GroupSettingsChange> GroupSettingsChangeOf(const std::vector<TopicSetting>& set,
                                                          const std::vector<std::string>& unset) {
  GroupSettingsChange change;
  for (const TopicSetting& setting : set) change.values[setting.name] = setting.value;
  for (const std::string& name : unset) change.values[name] = std::nullopt;
  if (change.values.size() != set.size() + unset.size())
    return MakeError(Reason::INVALID_REQUEST, "the request names a setting more than once");
  return change;
}

}  // namespace varve::server
