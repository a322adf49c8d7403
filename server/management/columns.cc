#include "server/management/columns.h"

#include <set>

#include "absl/strings/str_split.h"
#include "common/base/strings.h"

namespace varve::server::management {
namespace {

const definitions::Json* FindColumn(const definitions::Json& object,
                                    const std::vector<std::string>& path) {
  const definitions::Json* at = &object;
  for (const std::string& key : path) {
    const auto found = at->find(key);
    if (found == at->end()) return nullptr;
    at = &*found;
  }
  return at;
}

}  // namespace

Columns::Columns(std::string_view list) {
  std::set<absl::string_view> seen;
  for (const absl::string_view column : absl::StrSplit(ToAbsl(list), ',', absl::SkipEmpty()))
    if (seen.insert(column).second) paths_.push_back(absl::StrSplit(column, '.'));
}

definitions::Json Columns::Select(definitions::Json object) const {
  if (paths_.empty()) return object;
  definitions::Json selected = definitions::Json::object();
  for (const std::vector<std::string>& path : paths_) {
    const definitions::Json* value = FindColumn(object, path);
    if (value == nullptr) continue;
    definitions::Json* place = &selected;
    for (const std::string& key : path) place = &(*place)[key];
    *place = *value;
  }
  return selected;
}

definitions::Json Columns::FirstValue(const definitions::Json& object) const {
  const definitions::Json* value = paths_.empty() ? nullptr : FindColumn(object, paths_.front());
  return value != nullptr && value->is_primitive() ? *value : definitions::Json();
}

}  // namespace varve::server::management
