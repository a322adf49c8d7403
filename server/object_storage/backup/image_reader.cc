#include "server/object_storage/backup/image_reader.h"

#include <utility>

#include "common/base/error.h"
#include "common/log/archive_state.h"
#include "common/log/derived_state.h"
#include "common/log/meta_entry.h"
#include "server/partition/state_machine/keyed_log.h"

namespace varve::server {
namespace {

constexpr int kExtentsAhead = 16;
constexpr uint64_t kBytesAhead = uint64_t{12} << 20;

}  // namespace

absl::Status ApplyKeyedEntries(const std::vector<Entry>& entries, KeyedValues* values,
                               const std::function<bool(std::string_view key)>& keeps) {
  for (const Entry& entry : entries) {
    VARVE_ASSIGN_OR_RETURN(std::vector<KeyedChange> changes, DecodeKeyedEntry(entry));
    for (KeyedChange& change : changes) {
      if (keeps && !keeps(change.key)) continue;
      if (change.value) {
        values->insert_or_assign(std::move(change.key), *std::move(change.value));
      } else {
        values->erase(change.key);
      }
    }
  }
  return absl::OkStatus();
}

absl::Status DecodeImageState(const stored::LogImage& image, std::string_view bytes,
                              StateItems* items) {
  VARVE_ASSIGN_OR_RETURN(const StateSummary state, DecodeState(bytes, items));
  if (state.at.group == GroupId(image.cut().group_id()) &&
      state.at.index == Index(image.state_index()))
    return absl::OkStatus();
  return MakeError(Reason::DATA_LOSS, "it holds the state of another log");
}

AsyncOr<std::string> ImageReader::ReadState() {
  ReadAhead();
  if (!image_.has_state()) co_return std::string();
  const absl::StatusOr<SharedBytes> bytes = co_await ReadSlice(store_, generation_, image_.state());
  absl::StatusOr<std::string> state = VerifyState(bytes);
  if (!Skips(state.status())) co_return state;
  on_damage_(nullptr, state.status());
  co_return std::string();
}

absl::StatusOr<std::string> ImageReader::VerifyState(const absl::StatusOr<SharedBytes>& bytes) {
  VARVE_RETURN_IF_ERROR(bytes.status());
  StateItems items;
  VARVE_RETURN_IF_ERROR(AboutObject(PackKey(generation_, image_.state()),
                                    DecodeImageState(image_, bytes->view(), &items)));
  for (const auto& [key, value] : items.table(StateSection::kArchive))
    archive_state_.Put(StateSection::kArchive, key, value);
  state_index_ = Index(image_.state_index());
  return std::string(bytes->view());
}

bool ImageReader::Skips(const absl::Status& status) const {
  return on_damage_ && ReasonOf(status) == Reason::DATA_LOSS;
}

// Each extent gets a task of its own, so that those which have arrived do not block the executor.
AsyncOr<std::vector<Entry>> ImageReader::Next() {
  ReadAhead();
  while (!ahead_.empty()) {
    co_await Yield(store_.home());
    const AsyncOr<SharedBytes>& read = ahead_.front();
    const absl::StatusOr<SharedBytes> bytes = co_await read;
    ahead_.pop_front();
    if (!bytes.ok() && !Skips(bytes.status())) co_return bytes.status();
    const stored::LogExtent& extent = image_.extents(next_++);
    bytes_ahead_ -= extent.slice().bytes();
    ReadAhead();
    absl::Status damage = bytes.status();
    if (bytes.ok()) {
      absl::StatusOr<std::vector<Entry>> entries = Decode(extent, *bytes);
      if (entries.ok()) co_return entries;
      damage = AboutObject(PackKey(generation_, extent.slice()), entries.status());
    }
    if (!Skips(damage)) co_return damage;
    behind_gap_ = true;
    on_damage_(&extent, damage);
  }
  co_return std::vector<Entry>();
}

void ImageReader::ReadAhead() {
  for (int i = next_ + static_cast<int>(ahead_.size());
       i < image_.extents_size() && i - next_ < kExtentsAhead && bytes_ahead_ < kBytesAhead; ++i) {
    bytes_ahead_ += image_.extents(i).slice().bytes();
    ahead_.push_back(ReadSlice(store_, generation_, image_.extents(i).slice()));
  }
}

absl::StatusOr<std::vector<Entry>> ImageReader::Decode(const stored::LogExtent& extent,
                                                       const SharedBytes& bytes) {
  VARVE_ASSIGN_OR_RETURN(std::vector<Entry> entries,
                         DecodeExtent(GroupId(image_.cut().group_id()), extent, bytes));
  const Index start(image_.cut().start_index());
  std::erase_if(entries, [&](const Entry& entry) { return entry.header.last_index < start; });
  for (const Entry& entry : entries) {
    const EntryHeader& header = entry.header;
    const bool follows = next_offset_
                             ? header.base_offset == *next_offset_
                             : header.first_index == start && header.kind == EntryKind::kMeta &&
                                   IsSegmentStart(entry.payload());
    if (!std::exchange(behind_gap_, false) && !follows)
      return MakeError(Reason::DATA_LOSS, "entry ", header.first_index,
                       " does not continue the log");
    next_offset_ = header.next_offset();
    if (header.first_index > state_index_)
      VARVE_RETURN_IF_ERROR(ArchiveFold().Apply(entry, &archive_state_));
  }
  return entries;
}

std::optional<ArchiveList> ImageReader::archived() const {
  std::optional<ArchiveState> state = FindArchive(archive_state_);
  return state ? std::optional(std::move(state->list)) : std::nullopt;
}

void ImageReader::SkipToState() {
  while (next_ < image_.extents_size() &&
         image_.extents(next_).last_index() <= image_.state_index())
    ++next_;
  behind_gap_ = next_ > 0;
}

AsyncStatus ImageReader::ReadAll(KeyedValues* values) {
  VARVE_CO_RETURN_IF_ERROR((co_await ReadState()).status());
  const Take apply = [values](const std::vector<Entry>& entries) {
    return values != nullptr ? ApplyKeyedEntries(entries, values) : absl::OkStatus();
  };
  co_return co_await ReadEach(apply);
}

AsyncStatus ImageReader::ReadEach(Take take) {
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(const std::vector<Entry> entries, co_await Next());
    if (entries.empty()) co_return absl::OkStatus();
    VARVE_CO_RETURN_IF_ERROR(take(entries));
  }
}

}  // namespace varve::server
