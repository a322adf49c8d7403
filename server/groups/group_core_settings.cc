// GroupCore: the settings of groups, and the memory that they share with the windows of share
// groups.
#include <utility>

#include "common/base/error.h"
#include "server/groups/group_core.h"
#include "server/groups/group_limits.h"

namespace varve::server {
namespace {

size_t SettingsMemory(const std::string& group, const GroupSettings& settings) {
  return settings.overrides.empty()
             ? 0
             : group.size() + (2 + settings.overrides.size()) * kGroupSettingBytes;
}

}  // namespace

const GroupSettings& GroupCore::SettingsOf(const std::string& group) const {
  const auto at = settings_.find(group);
  return at == settings_.end() ? DefaultGroupSettings() : at->second;
}

absl::Status GroupCore::SetSettings(const std::string& group, GroupSettings settings,
                                    bool validate_only) {
  VARVE_RETURN_IF_ERROR(CheckName("group", group, kMaxGroupNameBytes));
  const size_t before = SettingsMemory(group, SettingsOf(group));
  const size_t after = SettingsMemory(group, settings);
  if (after > before) VARVE_RETURN_IF_ERROR(CheckShareCapacity(after - before));
  if (validate_only) return absl::OkStatus();
  KeepSettings(group, std::move(settings));
  changed_settings_.insert(group);
  return absl::OkStatus();
}

void GroupCore::KeepSettings(const std::string& group, GroupSettings settings) {
  share_bytes_ -= SettingsMemory(group, SettingsOf(group));
  share_bytes_ += SettingsMemory(group, settings);
  settings_.erase(group);
  if (!settings.overrides.empty()) settings_.emplace(group, std::move(settings));
}

// A quarter of the budget is left for the ranges of the windows that exist. Ranges never take all
// that is free, so the groups that have many do not keep new groups out.
absl::Status GroupCore::CheckShareCapacity(size_t bytes) const {
  if (bytes == 0 || (share_bytes_ - range_bytes_ + bytes <= share_budget_ / 4 * 3 &&
                     share_bytes_ + bytes <= share_budget_))
    return absl::OkStatus();
  return MakeError(Reason::GROUP_FULL, "the group's coordinator uses ", share_bytes_, " of its ",
                   share_budget_,
                   " bytes for share groups and group settings (the share share_groups of ",
                   "memory.limit); delete unused share groups, or raise memory.limit");
}

}  // namespace varve::server
