#include "server/partition/state_machine/stored_fold.h"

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
  VARVE_RETURN_IF_ERROR(Scan("", "", [&](std::string_view key, std::string_view value) {
    status = visit(key, value);
    return status.ok();
  }));
  return status;
}

absl::Status StoredFold::Scan(const std::string& from, const std::string& to,
                              storage::AppliedState::Visit visit) {
  bool more = true;
  auto newer = unstored_.lower_bound(from);
  const auto end = to.empty() ? unstored_.end() : unstored_.lower_bound(to);
  const auto visit_newer = [&](std::optional<std::string_view> before) {
    for (; more && newer != end && (!before || newer->first < *before); ++newer)
      if (newer->second) more = visit(newer->first, *newer->second);
    return more;
  };
  const auto visit_stored = [&](std::string_view key, std::string_view value) {
    if (!visit_newer(key)) return false;
    const bool superseded = newer != end && newer->first == key;
    if (!superseded) more = visit(key, value);
    return more;
  };
  VARVE_RETURN_IF_ERROR(to.empty() ? store_.Scan(group_, generation_, "", visit_stored)
                                   : store_.ScanRange(group_, generation_, from, to, visit_stored));
  visit_newer(std::nullopt);
  return absl::OkStatus();
}

class StoredFold::Reader final : public storage::AppliedState {
 public:
  explicit Reader(StoredFold& fold) : fold_(fold) {}

  std::optional<std::string> Get(const std::string& key) override {
    if (const auto at = fold_.unstored_.find(key); at != fold_.unstored_.end()) return at->second;
    auto value = fold_.store_.Get(fold_.group_, fold_.generation_, key);
    if (!Check(value.status())) return std::nullopt;
    return *std::move(value);
  }
  void Scan(const std::string& from, const std::string& to, Visit visit) override {
    Check(fold_.Scan(from, to, visit));
  }

 private:
  StoredFold& fold_;
};

std::shared_ptr<storage::AppliedState> StoredFold::NewReader() {
  return std::make_shared<Reader>(*this);
}

}  // namespace varve::server
