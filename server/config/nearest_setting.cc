// The setting that a misspelt key probably means.
#include <algorithm>
#include <numeric>
#include <vector>

#include "server/config/settings.h"

namespace varve::server {
namespace {

// Levenshtein distance; keys are short.
size_t EditDistance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (size_t i = 1; i <= a.size(); ++i) {
    size_t diagonal = row[0];
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      const size_t replace = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
      diagonal = row[j];
      row[j] = std::min({row[j] + 1, row[j - 1] + 1, replace});
    }
  }
  return row[b.size()];
}

}  // namespace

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
