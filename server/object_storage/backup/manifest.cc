#include "server/object_storage/backup/manifest.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "common/log/derived_state.h"
#include "server/object_storage/archive/archive_objects.h"

namespace varve::server {
namespace {

constexpr ObjectFrame kManifestFrame{"varvepnt", 1, "the manifest"};
// So many small extents in a row are uploaded again as one, which keeps the manifest small.
constexpr int kMergedExtents = 15;
constexpr uint64_t kMostMergedBytes = uint64_t{4} << 20;
constexpr uint64_t kToleratedImageGarbage = uint64_t{1} << 20;
// Leaves room for the entries and terms that a restore adds.
constexpr uint64_t kHighestIndex = uint64_t{1} << 62;

bool IsSlice(const stored::PackSlice& slice, uint64_t most_bytes) {
  return slice.bytes() > 0 && slice.bytes() <= most_bytes && slice.position() < kHighestIndex;
}

bool IsWholeImage(const stored::LogImage& image) {
  const stored::LogCut& cut = image.cut();
  if (image.extents().empty() || cut.start_index() == 0 || cut.start_index() > cut.last_index() ||
      cut.last_index() > kHighestIndex || cut.last_term() > kMaxTerm.value() ||
      cut.start_offset() < 0 || image.consistent_from() > cut.last_index())
    return false;
  uint64_t next = image.extents(0).first_index();
  if (next > cut.start_index() || image.extents(0).last_index() < cut.start_index()) return false;
  for (const stored::LogExtent& extent : image.extents()) {
    if (extent.first_index() != next || extent.last_index() < next ||
        extent.last_index() > cut.last_index() || !IsSlice(extent.slice(), kMaxExtentBytes))
      return false;
    next = extent.last_index() + 1;
  }
  return next == cut.last_index() + 1 &&
         (!image.has_state() ||
          (IsSlice(image.state(), kMaxStateBytes) && image.state_index() >= cut.start_index() &&
           image.state_index() <= cut.last_index()));
}

absl::Status CheckManifest(const Manifest& manifest) {
  if (manifest.generation().size() != DirectoryId{}.bytes.size())
    return MakeError(Reason::DATA_LOSS, "the manifest names no generation");
  uint64_t last = 0;
  for (const stored::LogImage& image : manifest.logs()) {
    if (image.cut().group_id() <= last || !IsWholeImage(image))
      return MakeError(Reason::DATA_LOSS, "the manifest does not cover the log of group ",
                       image.cut().group_id());
    last = image.cut().group_id();
  }
  std::set<GroupId> stale;
  for (const stored::StalePartition& one : manifest.stale()) stale.emplace(one.group_id());
  stale.erase(kMetadataGroup);
  for (const auto& [group, name] : PartitionNames(manifest))
    if (FindImage(manifest, group) == nullptr && !stale.contains(group))
      return MakeError(Reason::DATA_LOSS, "the manifest lacks the log of group ", group);
  return absl::OkStatus();
}

// The fields that the entries behind the extent must continue.
stored::LogExtent ExtentEndOf(const stored::LogExtent& extent) {
  stored::LogExtent end;
  end.set_last_index(extent.last_index());
  if (extent.has_next_offset()) end.set_next_offset(extent.next_offset());
  if (extent.has_end_time_ms()) end.set_end_time_ms(extent.end_time_ms());
  return end;
}

void PlanMerge(const stored::LogImage& previous, stored::UploadTask* task) {
  if (previous.extents_size() < kMergedExtents) return;
  const auto first = previous.extents().end() - kMergedExtents;
  uint64_t bytes = 0;
  for (auto at = first; at != previous.extents().end(); ++at) {
    if (at->merges() != first->merges()) return;
    bytes += at->slice().bytes();
  }
  if (bytes > kMostMergedBytes) return;
  task->set_merge_from(first->first_index());
  task->set_merges(first->merges() + 1);
  if (first != previous.extents().begin())
    *task->mutable_before_merge() = ExtentEndOf(*(first - 1));
}

}  // namespace

std::string EncodeManifest(const Manifest& manifest) {
  return kManifestFrame.Seal(manifest.SerializeAsString());
}

absl::StatusOr<Manifest> DecodeManifest(std::string_view bytes) {
  VARVE_ASSIGN_OR_RETURN(ByteReader in, kManifestFrame.Open(bytes));
  const std::string_view body = in.GetBytes(in.remaining());
  Manifest manifest;
  if (body.size() > kMaxManifestBytes ||
      !manifest.ParseFromArray(body.data(), static_cast<int>(body.size())))
    return MakeError(Reason::DATA_LOSS, "the manifest does not parse");
  VARVE_RETURN_IF_ERROR(CheckManifest(manifest));
  return manifest;
}

PointName NameOf(const Manifest& manifest) {
  PointName name{{},
                 {manifest.term(), manifest.round()},
                 WallTime(manifest.time_ms()),
                 manifest.stale().empty()};
  name.generation.Read(manifest.generation());
  return name;
}

absl::StatusOr<std::vector<Entry>> DecodeExtent(GroupId group, const stored::LogExtent& extent,
                                                const SharedBytes& bytes) {
  std::vector<Entry> entries;
  Index next(extent.first_index());
  for (size_t at = 0; at < bytes.size();) {
    const std::string_view rest = bytes.view().substr(at);
    VARVE_ASSIGN_OR_RETURN(const EntryHeader header, DecodeEntryHeader(rest));
    if (header.frame_bytes() > rest.size())
      return MakeError(Reason::DATA_LOSS, "entry ", next, " is cut off");
    VARVE_RETURN_IF_ERROR(VerifyEntryFrame(rest.substr(0, header.frame_bytes())).status());
    if (header.group != group || header.first_index != next)
      return MakeError(Reason::DATA_LOSS, "it has entry ", header.first_index, " of group ",
                       header.group, " in place of entry ", next, " of group ", group);
    entries.push_back({header, bytes.Slice(at, header.frame_bytes())});
    next = header.last_index + 1;
    at += header.frame_bytes();
  }
  if (entries.empty() || next != Index(extent.last_index() + 1))
    return MakeError(Reason::DATA_LOSS, "it does not end with entry ", extent.last_index());
  return entries;
}

std::string PackKey(const DirectoryId& generation, const stored::PackSlice& slice) {
  return PackKey(generation, {slice.term(), slice.round()}, slice.node(), slice.number());
}

void AddPacksOf(const DirectoryId& generation, const stored::LogImage& image, PackSizes* packs) {
  const auto add = [&](const stored::PackSlice& slice) {
    uint64_t& size = (*packs)[PackKey(generation, slice)];
    size = std::max(size, slice.position() + slice.bytes());
  };
  if (image.has_state()) add(image.state());
  for (const stored::LogExtent& extent : image.extents()) add(extent.slice());
}

PackSizes PacksOf(const Manifest& manifest) {
  const DirectoryId generation = NameOf(manifest).generation;
  PackSizes packs;
  for (const stored::LogImage& image : manifest.logs()) AddPacksOf(generation, image, &packs);
  return packs;
}

uint64_t ImageBytes(const stored::LogImage& image) {
  uint64_t bytes = 0;
  for (const stored::LogExtent& extent : image.extents()) bytes += extent.slice().bytes();
  return bytes;
}

uint64_t HistoryBytes(const stored::LogImage& image) {
  return ImageBytes(image) + image.cut().archive_bytes();
}

uint64_t ManifestBytes(const Manifest& manifest) {
  uint64_t bytes = 0;
  for (const stored::LogImage& image : manifest.logs()) bytes += HistoryBytes(image);
  return bytes;
}

const stored::LogImage* FindImage(const Manifest& manifest, GroupId group) {
  const auto at = std::partition_point(
      manifest.logs().begin(), manifest.logs().end(),
      [&](const stored::LogImage& image) { return image.cut().group_id() < group.value(); });
  return at != manifest.logs().end() && at->cut().group_id() == group.value() ? &*at : nullptr;
}

std::map<GroupId, std::string> PartitionNames(const Manifest& manifest) {
  std::map<GroupId, std::string> names = {{kMetadataGroup, "the metadata"}};
  for (const stored::ManifestTopic& topic : manifest.topics())
    for (int i = 0; i < topic.group_ids_size(); ++i)
      names.emplace(GroupId(topic.group_ids(i)), StrCat(topic.name().substr(0, 249), "/", i));
  return names;
}

std::optional<stored::UploadTask> PlanUploadTask(const stored::LedCut& led,
                                                 const stored::LogImage* previous) {
  stored::UploadTask task;
  *task.mutable_cut() = led.cut();
  // Once compaction has removed most of what the image holds, the log is uploaded anew.
  if (previous == nullptr || ImageBytes(*previous) > 2 * led.log_bytes() + kToleratedImageGarbage)
    return task;
  // The loss of a queue's messages ends when they are removed, which only a new image can show.
  const auto has_losses = [](const stored::LogExtent& extent) { return !extent.lost().empty(); };
  if (GroupId(led.cut().group_id()) < kFirstTopicGroup &&
      led.consistent_from() > previous->consistent_from() &&
      std::ranges::any_of(previous->extents(), has_losses))
    return task;
  const stored::LogCut& had = previous->cut();
  if (had.last_index() == led.cut().last_index() && had.last_term() == led.cut().last_term() &&
      had.start_index() >= led.cut().start_index() &&
      had.start_offset() == led.cut().start_offset())
    return std::nullopt;
  *task.mutable_previous() = *previous;
  task.mutable_previous()->clear_extents();
  for (const stored::LogExtent& extent : previous->extents())
    if (std::ranges::count(extent.segment_starts(), led.cut().start_index()) > 0)
      task.set_has_cut_start(true);
  if (!previous->extents().empty())
    *task.mutable_last_extent() = ExtentEndOf(*previous->extents().rbegin());
  PlanMerge(*previous, &task);
  return task;
}

void ApplyUpload(const stored::UploadResult& result, stored::LogImage* image) {
  const stored::LogImage& added = result.image();
  stored::LogImage next = added;
  next.clear_extents();
  const uint64_t first_added =
      added.extents().empty() ? UINT64_MAX : added.extents(0).first_index();
  for (stored::LogExtent& extent : *image->mutable_extents())
    if (!result.replaces_all() && extent.first_index() < first_added &&
        extent.last_index() >= added.cut().start_index())
      *next.add_extents() = std::move(extent);
  for (const stored::LogExtent& extent : added.extents()) *next.add_extents() = extent;
  *image = std::move(next);
}

}  // namespace varve::server
