#include "common/log/archive_state.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/log/meta_entry.h"

namespace varve {
namespace {

constexpr std::string_view kArchiveKey = "list";
// The entry's index and the two starts.
constexpr size_t kArchiveVersionBytes = 24;

void StoreArchive(const ArchiveState& state, StateItems* items) {
  if (state.list.rows.empty()) return items->Erase(StateSection::kArchive, kArchiveKey);
  std::string value;
  ByteWriter out(&value);
  out.Put(state.stated_at.value());
  PutArchiveList(state.list, &out);
  items->Put(StateSection::kArchive, kArchiveKey, value);
}

}  // namespace

std::optional<ArchiveState> FindArchive(const StateItems& items) {
  const std::string* value = items.Find(StateSection::kArchive, kArchiveKey);
  if (value == nullptr) return std::nullopt;
  ByteReader in(*value);
  const Index stated_at(in.Get<uint64_t>());
  absl::StatusOr<ArchiveList> list = GetArchiveList(&in);
  if (!list.ok() || list->rows.empty()) return std::nullopt;
  return ArchiveState{stated_at, *std::move(list)};
}

std::string_view ArchiveVersion(const StateItems& items) {
  const StateItems::Table& table = items.table(StateSection::kArchive);
  if (table.empty()) return {};
  return std::string_view(table.begin()->second).substr(0, kArchiveVersionBytes);
}

absl::Status ArchiveFold::Apply(const Entry& entry, StateItems* items) const {
  if (entry.header.kind != EntryKind::kMeta) return absl::OkStatus();
  if (IsArchiveList(entry.payload())) {
    VARVE_ASSIGN_OR_RETURN(MetaBody body, DecodeMeta(entry.payload()));
    StoreArchive({entry.header.first_index, std::get<ArchiveList>(std::move(body))}, items);
  } else if (const std::optional<Offset> start = TrimOf(entry.payload())) {
    std::optional<ArchiveState> state = FindArchive(*items);
    if (!state) return absl::OkStatus();
    state->list.TrimTo(std::min(*start, entry.header.base_offset));
    StoreArchive(*state, items);
  }
  return absl::OkStatus();
}

}  // namespace varve
