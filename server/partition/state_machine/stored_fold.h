// StoredFold: the fold of one keyed log in the StateStore: the newest value of each key.
#ifndef VARVE_SERVER_PARTITION_STATE_MACHINE_STORED_FOLD_H_
#define VARVE_SERVER_PARTITION_STATE_MACHINE_STORED_FOLD_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "common/log/entry.h"
#include "server/partition/state_machine/keyed_log.h"
#include "storage/state_store/applied_state.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

// Confined to the partition's shard. Every entry is applied once and in order. What was applied is
// in memory until Store: keys that change often cost one write for many changes. The position of
// the stored values moves in the same write as they do.
class StoredFold {
 public:
  StoredFold(storage::StateStore& store, GroupId group) : store_(store), group_(group) {}

  // What the store has; an empty one when it has none.
  absl::Status Load();
  // Throws the present one away and begins an empty one at index 0.
  absl::Status Restart();
  [[nodiscard]] storage::FoldPosition position() const { return position_; }
  // For reading the store directly, after Store.
  [[nodiscard]] uint64_t generation() const { return generation_; }
  // `records` are those of `entry`, the next one. Stores first when much was applied since the last
  // time; with the store's error nothing changed.
  absl::Status Apply(const Entry& entry, std::vector<KeyedChange> records);
  // Whoever reads the store sees what was applied so far.
  absl::Status Store();
  // What was applied so far, in order of key, while `visit` returns OK; its error, or that of the
  // store.
  absl::Status ForEach(
      absl::FunctionRef<absl::Status(std::string_view key, std::string_view value)> visit);
  // Reads whatever has been applied at the time of each read. It must not outlive this object.
  std::shared_ptr<storage::AppliedState> NewReader();

 private:
  class Reader;

  // An empty `to` stands for all keys.
  absl::Status Scan(const std::string& from, const std::string& to,
                    storage::AppliedState::Visit visit);
  void ForgetUnstored();

  storage::StateStore& store_;
  const GroupId group_;
  uint64_t generation_ = 0;
  storage::FoldPosition position_;
  storage::FoldPosition stored_;
  std::map<std::string, std::optional<std::string>> unstored_;  // newest value of each
  size_t unstored_bytes_ = 0;  // of all changes since, also of those that were superseded
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_STATE_MACHINE_STORED_FOLD_H_
