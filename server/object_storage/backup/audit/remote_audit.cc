#include "server/object_storage/backup/audit/remote_audit.h"

#include <algorithm>
#include <bit>
#include <charconv>

#include "common/base/error.h"
#include "common/log/archive_state.h"
#include "server/object_storage/archive/segment_verifier.h"

namespace varve::server {
namespace {

absl::Status OpenUpload(std::string_view bytes, RemoteNeeds::Upload* upload) {
  const ArchiveRow& row = upload->row;
  if (row.level == 0) {
    VARVE_ASSIGN_OR_RETURN(SegmentIndex index, DecodeSegmentIndex(row, bytes));
    upload->lost = std::move(index.lost);
  } else {
    VARVE_ASSIGN_OR_RETURN(upload->rows, DecodeArchivePage(row, bytes));
    upload->lost = GapsAmong(upload->rows, {row.span.base_offset, row.span.next_offset});
  }
  upload->opened = true;
  return absl::OkStatus();
}

absl::Status FoldExtent(const stored::LogImage& image, const stored::LogExtent& extent,
                        const SharedBytes& bytes, StateItems* state) {
  VARVE_ASSIGN_OR_RETURN(const std::vector<Entry> entries,
                         DecodeExtent(GroupId(image.cut().group_id()), extent, bytes));
  for (const Entry& entry : entries)
    if (entry.header.first_index > Index(image.state_index()) &&
        entry.header.last_index >= Index(image.cut().start_index()))
      VARVE_RETURN_IF_ERROR(ArchiveFold().Apply(entry, state));
  return absl::OkStatus();
}

absl::Status AboutObject(const std::string& key, const absl::Status& status) {
  return status.ok() ? status : AddContext(status, StrCat("object ", key));
}

}  // namespace

RemoteAudit::RemoteAudit(ObjectStore& store, Executor& home, RemoteNeeds& needs, Options options)
    : store_(store),
      home_(home),
      needs_(needs),
      options_(std::move(options)),
      calls_(store, home),
      scan_(store, home, ArchivePrefix(needs.generation())) {}

void RemoteAudit::Run(Reply<Outcome> reply) {
  reply_ = std::move(reply);
  for (const std::shared_ptr<RemoteNeeds::Run>& run : needs_.runs()) {
    if (run->read) continue;
    const std::span<const PointName> points = PointsWithin(options_.points, run->points);
    const auto has_list = [&](const PointName& point) {
      return !run->others.contains(point.round);
    };
    auto source = std::find_if(points.rbegin(), points.rend(), [&](const PointName& point) {
      return has_list(point) && !options_.damaged.contains(point.round);
    });
    if (source == points.rend()) source = std::find_if(points.rbegin(), points.rend(), has_list);
    if (source != points.rend()) unread_.emplace_back(*source, run);
  }
  std::ranges::stable_sort(unread_, {}, [](const auto& one) { return one.first.round; });
  ReadNextList();
}

// --- Lists

void RemoteAudit::ReadNextList() {
  if (unread_.empty() || outcome_.lists_read >= options_.most_lists || !outcome_.stopped.ok())
    return OpenUploads();
  const PointName& point = unread_.back().first;
  if (NameOf(manifest_) == point) return home_.Post(lifetime_.Guard([this] { ReadState(); }));
  calls_.ReadManifest(point, [this](absl::StatusOr<Manifest> manifest) {
    if (!manifest.ok()) return OnList(manifest.status());
    manifest_ = *std::move(manifest);
    ReadState();
  });
}

// The list is in the saved state, or in the entries behind it.
void RemoteAudit::ReadState() {
  RemoteNeeds::Run& run = *unread_.back().second;
  image_ = FindImage(manifest_, run.group);
  if (image_ == nullptr || RemoteNeeds::VersionOf(image_->cut()) != run.version) {
    run.others.insert(unread_.back().first.round);
    ++outcome_.lists_read;
    unread_.pop_back();
    return ReadNextList();
  }
  state_ = StateItems();
  if (!image_->has_state()) return ReadExtent(0);
  calls_.ReadSlice(
      needs_.generation(), image_->state(), [this](const absl::StatusOr<SharedBytes>& bytes) {
        if (!bytes.ok()) return OnList(bytes.status());
        const absl::Status status = AboutObject(PackKey(needs_.generation(), image_->state()),
                                                DecodeState(bytes->view(), &state_).status());
        status.ok() ? ReadExtent(0) : OnList(status);
      });
}

void RemoteAudit::ReadExtent(int number) {
  while (number < image_->extents_size() &&
         image_->extents(number).last_index() <= image_->state_index())
    ++number;
  if (number == image_->extents_size()) return OnList(absl::OkStatus());
  const stored::LogExtent& extent = image_->extents(number);
  calls_.ReadSlice(needs_.generation(), extent.slice(),
                   [this, &extent, number](const absl::StatusOr<SharedBytes>& bytes) {
                     if (!bytes.ok()) return OnList(bytes.status());
                     const absl::Status status =
                         AboutObject(PackKey(needs_.generation(), extent.slice()),
                                     FoldExtent(*image_, extent, *bytes, &state_));
                     status.ok() ? ReadExtent(number + 1) : OnList(status);
                   });
}

void RemoteAudit::OnList(const absl::Status& status) {
  const auto [point, run] = std::move(unread_.back());
  unread_.pop_back();
  if (status.ok() && !run->expired) {
    needs_.NoteList(run, FindArchive(state_).value_or(ArchiveState()).list);
    ++outcome_.lists_read;
  }
  if (!status.ok() && !options_.damaged.contains(point.round)) NoteFailure(status);
  ReadNextList();
}

void RemoteAudit::NoteFailure(const absl::Status& status) {
  const std::string key = KeyNamedIn(status, needs_.generation());
  if (IsUnreadable(status) && !key.empty()) {
    outcome_.unreadable.insert(key);
  } else {
    outcome_.stopped.Update(status);
  }
}

// --- Pages, and the indexes that list lost batches

void RemoteAudit::OpenUploads() {
  needs_.Propagate();
  for (const auto& [id, upload] : needs_.uploads())
    if (upload.must_open() && tried_.insert(id).second) unopened_.push_back(id);
  unopened_.empty() ? Scan() : OpenNextUpload();
}

void RemoteAudit::OpenNextUpload() {
  while (!unopened_.empty() && !needs_.uploads().contains(unopened_.back())) unopened_.pop_back();
  if (unopened_.empty()) return OpenUploads();
  const Id id = unopened_.back();
  unopened_.pop_back();
  const ArchiveRow row = needs_.uploads().at(id).row;
  const std::string key = RowKey({needs_.generation(), id.first}, row);
  calls_.ReadPrefix(key, row.object_bytes, [this, id, key](const absl::StatusOr<SharedBytes>& got) {
    const auto at = needs_.uploads().find(id);
    if (at == needs_.uploads().end()) return OpenNextUpload();
    const absl::Status status =
        got.ok() ? AboutObject(key, OpenUpload(got->view(), &at->second)) : got.status();
    if (!status.ok() && !IsUnreadable(status)) return Finish(status);
    OpenNextUpload();
  });
}

// --- The listing

void RemoteAudit::Scan() {
  std::vector<std::string> folders;
  std::optional<GroupId> previous;
  for (const auto& [id, upload] : needs_.uploads())
    if (std::exchange(previous, id.first) != id.first)
      folders.push_back(ArchivePrefix(ArchivePlace{needs_.generation(), id.first}));
  if (folders.empty()) return Confirm();
  scan_.Run(
      std::move(folders), [this](const ObjectInfo& object) { Note(object); },
      [this](const absl::Status& status) { status.ok() ? Confirm() : Finish(status); });
}

void RemoteAudit::Note(const ObjectInfo& object) {
  const RemoteNeeds::Upload* upload = needs_.Find(object.key);
  if (upload == nullptr) return;
  const ArchivePlace place{needs_.generation(),
                           GroupOfArchiveKey(needs_.generation(), object.key).value_or(GroupId{})};
  Listed& listed = listed_[{place.group, upload->row.id}];
  const std::string_view suffix = std::string_view(object.key).substr(object.key.rfind('.') + 1);
  uint32_t part = 0;
  std::from_chars(suffix.data(), suffix.data() + suffix.size(), part);
  if (object.key == RowKey(place, upload->row)) {
    listed.object_bytes = object.size;
  } else if (object.key == PartKey(place, upload->row.id, part)) {
    listed.part_bytes += object.size;
    if (part < 64) listed.parts |= uint64_t{1} << part;
  } else {
    return;
  }
  if (object.frozen) listed.frozen = object.key;
}

std::string RemoteAudit::FaultOf(const Id& id, const ArchiveRow& row) const {
  const ArchivePlace place{needs_.generation(), id.first};
  const auto at = listed_.find(id);
  if (at == listed_.end() || at->second.object_bytes < row.object_bytes ||
      needs_.uploads().at(id).must_open())
    return RowKey(place, row);
  if (row.level == 0 && at->second.part_bytes < row.bytes)
    return PartKey(place, row.id, static_cast<uint32_t>(std::countr_one(at->second.parts)));
  return at->second.frozen;
}

void RemoteAudit::Confirm() {
  const bool faulty = !outcome_.unreadable.empty() ||
                      std::ranges::any_of(needs_.uploads(), [this](const auto& upload) {
                        return !FaultOf(upload.first, upload.second.row).empty();
                      });
  if (!faulty || options_.identity_key.empty()) return Finish(absl::OkStatus());
  store_.Get(
      options_.identity_key, {0, 1}, home_,
      lifetime_.Guard([this](const absl::StatusOr<ObjectPart>& identity) {
        Finish(absl::IsNotFound(identity.status()) ? ForeignStore(store_) : identity.status());
      }));
}

void RemoteAudit::Finish(const absl::Status& status) {
  if (!status.ok()) return std::exchange(reply_, nullptr)(status);
  for (auto& [id, upload] : needs_.uploads()) upload.fault = FaultOf(id, upload.row);
  for (const std::shared_ptr<RemoteNeeds::Run>& run : needs_.runs()) run->checked = run->read;
  std::exchange(reply_, nullptr)(std::move(outcome_));
}

}  // namespace varve::server
