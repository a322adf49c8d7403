// The stored values of share groups and of group settings. docs/internals/formats.md has the keys.
#ifndef VARVE_SERVER_GROUPS_SHARE_VALUES_H_
#define VARVE_SERVER_GROUPS_SHARE_VALUES_H_

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/groups/group_settings.h"
#include "server/groups/group_state.h"

namespace varve::state::v1 {
class ShareProgressValue;
}  // namespace varve::state::v1

namespace varve::server {

void WriteShareProgress(const ShareProgress& progress, varve::state::v1::ShareProgressValue* out);
// Absent unless the ranges are valid as ShareProgress describes them, and few enough.
std::optional<ShareProgress> ReadShareProgress(const varve::state::v1::ShareProgressValue& in);

std::string WindowValue(const StoredWindow& window);
// DATA_LOSS.
absl::StatusOr<StoredWindow> ReadWindowValue(std::string_view value);
std::string SettingsValue(const GroupOverrides& overrides);
// DATA_LOSS; UNSUPPORTED_FEATURE for settings of a newer version.
absl::StatusOr<GroupSettings> ReadSettingsValue(std::string_view value);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_SHARE_VALUES_H_
