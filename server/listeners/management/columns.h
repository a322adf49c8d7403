// Columns: the members of an object that the query parameters `columns` and `sort` name.
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_COLUMNS_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_COLUMNS_H_

#include <string>
#include <string_view>
#include <vector>

#include "common/definitions/json_input.h"

namespace varve::server::management {

// Thread-safe.
class Columns {
 public:
  // `list` is like "name,message_stats.publish".
  explicit Columns(std::string_view list);

  [[nodiscard]] bool empty() const { return paths_.empty(); }
  // The object with only these members, or with all if the list is empty.
  [[nodiscard]] definitions::Json Select(definitions::Json object) const;
  // The value of the first column, or null if it is absent, an object or an array.
  [[nodiscard]] definitions::Json FirstValue(const definitions::Json& object) const;

 private:
  std::vector<std::vector<std::string>> paths_;
};

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_COLUMNS_H_
