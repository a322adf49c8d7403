// AppliedState: how a state machine reads the entries that it does not keep in memory.
#ifndef VARVE_STORAGE_STATE_STORE_APPLIED_STATE_H_
#define VARVE_STORAGE_STATE_STORE_APPLIED_STATE_H_

#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"

namespace varve::storage {

// The newest value of each key, as of the state machine's last committed update. Not thread-safe.
//
// A read that fails looks like a missing key and sets failure(). The owner must check that before
// it writes or answers anything, and discard the state machine if it is set.
class AppliedState {
 public:
  using Visit = absl::FunctionRef<bool(std::string_view key, std::string_view value)>;

  virtual ~AppliedState() = default;
  virtual std::optional<std::string> Get(const std::string& key) = 0;
  // Visits the keys in [from, to) in order, until `visit` returns false. `visit` must not read.
  virtual void Scan(const std::string& from, const std::string& to, Visit visit) = 0;

  // Returns status.ok(), and keeps the first error. Readers also report undecodable values here.
  bool Check(const absl::Status& status) {
    failure_.Update(status);
    return status.ok();
  }
  [[nodiscard]] const absl::Status& failure() const { return failure_; }

 private:
  absl::Status failure_;
};

// A bound for Scan: the first byte of a key is its type.
template <class Type>
std::string FirstKeyOf(Type type) {
  return {static_cast<char>(type)};
}
inline constexpr char kAfterAllKeys[] = "\xff";

}  // namespace varve::storage

#endif  // VARVE_STORAGE_STATE_STORE_APPLIED_STATE_H_
