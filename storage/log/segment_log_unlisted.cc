// SegmentLog: reading the segment files of a suspect replica that its journal does not list.
#include <algorithm>
#include <limits>
#include <utility>

#include "common/base/error.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"
#include "storage/log/damaged_segment.h"
#include "storage/log/segment_log.h"
#include "storage/lost_entries.h"

namespace varve::storage {
namespace {

struct UnlistedRead {
  SegmentContext context;
  std::shared_ptr<ReplicaFiles> replica;
  Index from, through;
  size_t max_bytes;

  [[nodiscard]] bool IsListed(FileNumber file) const {
    const std::lock_guard lock(replica->mutex);
    return std::ranges::any_of(replica->segments, [file](const PlacedSegment& placed) {
      return placed.segment->file() == file;
    });
  }

  [[nodiscard]] absl::StatusOr<std::vector<Entry>> FromFile(const DirectoryEntry& entry,
                                                            const GroupFileName& name) const {
    const std::string path = JoinPath(replica->directory, entry.name);
    VARVE_ASSIGN_OR_RETURN(const auto file, context.files.Open(path, OpenMode::kRead));
    VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
    std::string block(kFileHeaderBytes, '\0');
    VARVE_RETURN_IF_ERROR(file->ReadAt(0, block.size(), block.data()).status());
    const auto header = DecodeFileHeader(block, FileKind::kSegment);
    if (header.ok() && !CheckBelongs(*header, context.identity).ok()) return std::vector<Entry>();
    // Without a header, the search begins behind the segment start.
    Segment segment(context, replica->directory, replica->group,
                    {name.file, name.base_offset, header.ok() ? header->first_index : Index{}});
    const DamagedSegment whole{segment,
                               replica->group,
                               size,
                               Index{std::numeric_limits<uint64_t>::max()},
                               Offset{std::numeric_limits<int64_t>::max()},
                               false,
                               MakeError(Reason::DATA_LOSS, path, " is not listed")};
    for (Index next = from; next <= through;) {
      auto entries = ReadAroundDamage(whole, next, through, std::nullopt, max_bytes);
      context.pool->Forget(path);
      const std::optional<LogGap> gap = GapOf(entries.status());
      if (!gap || IsReadFailure(entries.status())) return entries;
      next = gap->next_index;
    }
    return std::vector<Entry>();
  }

  [[nodiscard]] absl::StatusOr<ReadResult> Run() const {
    VARVE_ASSIGN_OR_RETURN(const auto listing, context.files.List(replica->directory));
    ReadResult best;
    for (const DirectoryEntry& entry : listing) {
      const std::optional<GroupFileName> name = ParseGroupFileName(entry.name);
      if (!name || name->kind != GroupFileKind::kSegment || IsListed(name->file)) continue;
      VARVE_ASSIGN_OR_RETURN(std::vector<Entry> found, FromFile(entry, *name));
      if (found.empty()) continue;
      if (best.entries.empty() ||
          found.front().header.first_index < best.entries.front().header.first_index)
        best.entries = std::move(found);
    }
    return best;
  }
};

}  // namespace

void SegmentLog::ReadUnlisted(Index from, Index through, size_t max_bytes, ReadDone done) {
  parts_.reader.Post([read = UnlistedRead{parts_.context, files_, from, through, max_bytes},
                      suspect = !suspicion().ok(), answer = OnShard(std::move(done))]() mutable {
    answer(suspect ? read.Run() : ReadResult{});
  });
}

}  // namespace varve::storage
