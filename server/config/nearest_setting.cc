// The setting that a misspelt key probably means.
#include <algorithm>

#include "common/base/edit_distance.h"
#include "server/config/settings.h"

namespace varve::server {

const Setting& NearestSetting(std::string_view key) {
  // Beyond any real key the answer is arbitrary anyway, and the cost must not grow with the input.
  key = key.substr(0, 64);
  const std::span<const Setting> settings = AllSettings();
  return *std::min_element(settings.begin(), settings.end(),
                           [&](const Setting& a, const Setting& b) {
                             return EditDistance(a.key, key) < EditDistance(b.key, key);
                           });
}

}  // namespace varve::server
