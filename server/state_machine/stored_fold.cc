#include "server/state_machine/stored_fold.h"

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::server {
namespace {

constexpr size_t kMostUnstoredBytes = 1 * limits::kMiB;

}  // namespace

absl::Status StoredFold::Load() {
  VARVE_ASSIGN_OR_RETURN(const auto fold, store_.FindFold(group_));
  if (!fold) return Restart();
  generation_ = fold->generation;
  position_ = stored_ = fold->position;
  ForgetUnstored();
  return absl::OkStatus();
}

absl::Status StoredFold::Restart() {
  VARVE_ASSIGN_OR_RETURN(generation_, store_.BeginFold(group_));
  position_ = stored_ = {};
  ForgetUnstored();
  return absl::OkStatus();
}

void StoredFold::ForgetUnstored() {
  unstored_.clear();
  unstored_bytes_ = 0;
}

absl::Status StoredFold::Apply(const Entry& entry, std::vector<KeyedChange> records) {
  VARVE_CHECK(entry.header.first_index == position_.applied + 1, "entry ", entry.header.first_index,
              " after applied ", position_.applied);
  if (unstored_bytes_ >= kMostUnstoredBytes) VARVE_RETURN_IF_ERROR(Store());
  for (KeyedChange& record : records) {
    unstored_bytes_ += record.key.size() + (record.value ? record.value->size() : 0);
    unstored_.insert_or_assign(std::move(record.key), std::move(record.value));
  }
  position_ = {entry.header.last_index, entry.header.term};
  return absl::OkStatus();
}

absl::Status StoredFold::Store() {
  if (stored_ == position_) return absl::OkStatus();
  storage::StateBatch batch;
  for (const auto& [key, value] : unstored_) {
    if (value) {
      batch.Put(key, *value);
    } else {
      batch.Delete(key);
    }
  }
  VARVE_RETURN_IF_ERROR(store_.Apply(group_, generation_, batch, position_));
  stored_ = position_;
  ForgetUnstored();
  return absl::OkStatus();
}

absl::Status StoredFold::ForEach(
    absl::FunctionRef<absl::Status(std::string_view key, std::string_view value)> visit) {
  absl::Status status;
  auto newer = unstored_.begin();
  const auto visit_newer = [&](std::optional<std::string_view> before) {
    for (; status.ok() && newer != unstored_.end() && (!before || newer->first < *before); ++newer)
      if (newer->second) status = visit(newer->first, *newer->second);
    return status.ok();
  };
  VARVE_RETURN_IF_ERROR(
      store_.Scan(group_, generation_, "", [&](std::string_view key, std::string_view value) {
        if (!visit_newer(key)) return false;
        if (newer != unstored_.end() && newer->first == key) return true;  // superseded
        status = visit(key, value);
        return status.ok();
      }));
  visit_newer(std::nullopt);
  return status;
}

}  // namespace varve::server
