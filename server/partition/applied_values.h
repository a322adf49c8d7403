// AppliedValues: the state machine of an internal log, as a source for repairing that log.
#ifndef VARVE_SERVER_PARTITION_APPLIED_VALUES_H_
#define VARVE_SERVER_PARTITION_APPLIED_VALUES_H_

#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/restated_entries.h"

namespace varve::server {

// How a state machine stores the value of a record. By default it stores the value itself.
class ValueMapping {
 public:
  struct Restatement {
    storage::RestatedRecord record;
    std::optional<Offset> offset = std::nullopt;  // if the stored value depends on it
  };
  virtual ~ValueMapping() = default;
  [[nodiscard]] virtual absl::StatusOr<std::string> StoredValue(std::string_view /*key*/,
                                                                std::string_view value,
                                                                Offset /*offset*/) const {
    return std::string(value);
  }
  // A record for which StoredValue returns `stored`.
  [[nodiscard]] virtual absl::StatusOr<Restatement> Restate(const std::string& key,
                                                            const std::string& stored) const {
    return Restatement{{key, stored}};
  }
};

// Confined to the partition's shard.
class AppliedValues {
 public:
  using Visit = absl::FunctionRef<void(std::string_view key, std::string_view stored)>;
  virtual ~AppliedValues() = default;
  // The last entry that the values reflect; 0 while they are not loaded.
  [[nodiscard]] virtual Index applied() const = 0;
  // Visits the keys from `from` up to, but without, `to`, ascending. An empty `to` is no limit.
  virtual absl::Status Scan(const std::string& from, const std::string& to, Visit visit) = 0;
  [[nodiscard]] virtual const ValueMapping& mapping() const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_APPLIED_VALUES_H_
