#include "server/listeners/management/columns.h"

#include <set>
#include <span>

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

// A path that meets an array continues in each of its elements.
void CopyColumn(const definitions::Json& from, std::span<const std::string> path,
                definitions::Json& to) {
  if (path.empty() || from.is_primitive()) {
    to = from;
    return;
  }
  if (to.is_null()) to = definitions::Json(from.type());
  if (from.is_array()) {
    for (size_t i = 0; i < from.size(); ++i) CopyColumn(from[i], path, to[i]);
  } else if (const auto found = from.find(path.front()); found != from.end()) {
    CopyColumn(*found, path.subspan(1), to[path.front()]);
  }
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
  for (const std::vector<std::string>& path : paths_) CopyColumn(object, path, selected);
  return selected;
}

definitions::Json Columns::FirstValue(const definitions::Json& object) const {
  const definitions::Json* value = paths_.empty() ? nullptr : FindColumn(object, paths_.front());
  return value != nullptr && value->is_primitive() ? *value : definitions::Json();
}

}  // namespace varve::server::management
