// Finds out which known word a misspelt one probably means.
#ifndef VARVE_COMMON_BASE_EDIT_DISTANCE_H_
#define VARVE_COMMON_BASE_EDIT_DISTANCE_H_

#include <algorithm>
#include <cstddef>
#include <numeric>
#include <string_view>
#include <vector>

namespace varve {

// The Levenshtein distance. It takes time for the product of the lengths, so one must be short.
inline size_t EditDistance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (const char letter : a) {
    size_t diagonal = row[0]++;
    for (size_t j = 1; j <= b.size(); ++j) {
      const size_t replaced = diagonal + (letter == b[j - 1] ? 0 : 1);
      diagonal = row[j];
      row[j] = std::min({replaced, row[j] + 1, row[j - 1] + 1});
    }
  }
  return row.back();
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_EDIT_DISTANCE_H_
