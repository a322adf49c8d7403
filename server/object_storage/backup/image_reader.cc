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

ImageReader::ImageReader(ObjectStore& store, Executor& home, DirectoryId generation,
                         const stored::LogImage& image)
    : calls_(store, home), home_(home), generation_(generation), image_(image) {}

void ImageReader::ReadState(Reply<std::string> reply) {
  ReadAhead();
  if (!image_.has_state())
    return home_.Post(
        lifetime_.Guard([reply = std::move(reply)]() mutable { reply(std::string()); }));
  auto verify = [this, reply = std::move(reply)](const absl::StatusOr<SharedBytes>& bytes) mutable {
    absl::StatusOr<std::string> state = VerifyState(bytes);
    if (!Skips(state.status())) return reply(std::move(state));
    on_damage_(nullptr, state.status());
    reply(std::string());
  };
  calls_.ReadSlice(generation_, image_.state(), std::move(verify));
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

void ImageReader::Next(Reply<std::vector<Entry>> reply) {
  waiting_ = std::move(reply);
  ReadAhead();
  home_.Post(lifetime_.Guard([this] { Deliver(); }));
}

void ImageReader::ReadAhead() {
  while (requested_ < image_.extents_size() && requested_ - next_ < kExtentsAhead &&
         bytes_ahead_ < kBytesAhead) {
    const stored::PackSlice& slice = image_.extents(requested_).slice();
    bytes_ahead_ += slice.bytes();
    calls_.ReadSlice(generation_, slice,
                     [this, number = requested_](absl::StatusOr<SharedBytes> bytes) {
                       arrived_.emplace(number, std::move(bytes));
                       Deliver();
                     });
    ++requested_;
  }
}

void ImageReader::Deliver() {
  if (!waiting_) return;
  if (next_ == image_.extents_size()) return std::exchange(waiting_, nullptr)(std::vector<Entry>());
  const auto node = arrived_.extract(next_);
  if (node.empty()) return;
  const absl::StatusOr<SharedBytes>& bytes = node.mapped();
  if (!bytes.ok() && !Skips(bytes.status()))
    return std::exchange(waiting_, nullptr)(bytes.status());
  const stored::LogExtent& extent = image_.extents(next_++);
  bytes_ahead_ -= extent.slice().bytes();
  ReadAhead();
  absl::StatusOr<std::vector<Entry>> entries =
      bytes.ok() ? Decode(extent, *bytes) : absl::StatusOr<std::vector<Entry>>(bytes.status());
  if (bytes.ok() && !entries.ok())
    entries = AboutObject(PackKey(generation_, extent.slice()), entries.status());
  if (!Skips(entries.status())) return std::exchange(waiting_, nullptr)(std::move(entries));
  behind_gap_ = true;
  on_damage_(&extent, entries.status());
  home_.Post(lifetime_.Guard([this] { Deliver(); }));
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
    requested_ = ++next_;
  behind_gap_ = next_ > 0;
}

void ImageReader::ReadAll(KeyedValues* values, ObjectStore::Done done) {
  const auto apply = [values](const std::vector<Entry>& entries) {
    return values != nullptr ? ApplyKeyedEntries(entries, values) : absl::OkStatus();
  };
  ReadState(
      [this, apply, done = std::move(done)](const absl::StatusOr<std::string>& state) mutable {
        state.ok() ? ReadEach(apply, std::move(done)) : done(state.status());
      });
}

void ImageReader::ReadEach(Take take, ObjectStore::Done done) {
  Next([this, take = std::move(take),
        done = std::move(done)](const absl::StatusOr<std::vector<Entry>>& entries) mutable {
    if (!entries.ok() || entries->empty()) return done(entries.status());
    const absl::Status taken = take(*entries);
    taken.ok() ? ReadEach(std::move(take), std::move(done)) : done(taken);
  });
}

}  // namespace varve::server
