// MapState: a state machine's applied state in a map.
#ifndef VARVE_TESTS_SUPPORT_STORAGE_MAP_STATE_H_
#define VARVE_TESTS_SUPPORT_STORAGE_MAP_STATE_H_

#include <map>
#include <optional>
#include <string>

#include "storage/state_store/applied_state.h"

namespace varve::storage {

class MapState final : public AppliedState {
 public:
  explicit MapState(const std::map<std::string, std::string>& values) : values_(values) {}

  std::optional<std::string> Get(const std::string& key) override {
    const auto at = values_.find(key);
    return at == values_.end() ? std::nullopt : std::optional(at->second);
  }
  void Scan(const std::string& from, const std::string& to, Visit visit) override {
    for (auto at = values_.lower_bound(from); at != values_.end() && at->first < to; ++at)
      if (!visit(at->first, at->second)) return;
  }

 private:
  const std::map<std::string, std::string>& values_;
};

}  // namespace varve::storage

#endif  // VARVE_TESTS_SUPPORT_STORAGE_MAP_STATE_H_
