#include "server/object_storage/backup/restore/archive_patcher.h"

#include <algorithm>

#include "common/base/error.h"

namespace varve::server {

void ArchivePatcher::Report(Offset from, Offset to, const absl::Status& why) const {
  if (to > list_.start) report_(LostOffsets(std::max(from, list_.start), to, why));
}

void ArchivePatcher::NoteLostRow(const ArchiveRow& row, const absl::Status& why) {
  lost_.emplace(row.id, row.level);
  Report(row.span.base_offset, row.span.next_offset, why);
}

std::string ArchivePatcher::FillerOf(ArchiveBlock* block) const {
  EntryHeader range;
  range.group = target_.group;
  range.first_index = range.last_index = Index(1);
  range.term = block->span.last_term;
  range.base_offset = block->span.base_offset;
  range.last_offset = block->span.next_offset - 1;
  range.append_time = block->span.max_append_time;
  std::string frames;
  for (const Entry& entry : FillerEntries(range)) frames += entry.frame.view();
  block->span.max_record_time = WallTime(-1);
  block->bytes = static_cast<uint32_t>(frames.size());
  return frames;
}

std::string ArchivePatcher::PatchPart(const ArchiveId& id, const SegmentIndex& index, uint32_t part,
                                      std::string_view bytes, const absl::Status& why) {
  std::string out;
  std::vector<OffsetRange> missing;
  for (ArchiveBlock& block : patched_.try_emplace(id, index).first->second.blocks) {
    if (block.part != part) continue;
    const std::string_view frames =
        bytes.empty() ? bytes : bytes.substr(block.position, block.bytes);
    block.position = static_cast<uint32_t>(out.size());
    if (VerifyArchiveBlock(block, frames).ok()) {
      out += frames;
      continue;
    }
    out += FillerOf(&block);
    if (missing.empty() || missing.back().to != block.span.base_offset)
      missing.push_back({block.span.base_offset, {}});
    missing.back().to = block.span.next_offset;
  }
  for (const OffsetRange& range : missing) Report(range.from, range.to, why);
  return out;
}

absl::StatusOr<ArchiveList> ArchivePatcher::Finish(Objects* objects) const {
  ArchiveList list = list_;
  for (ArchiveRow& row : list.rows) VARVE_RETURN_IF_ERROR(Rewrite(&row, objects));
  return list;
}

absl::Status ArchivePatcher::Rewrite(ArchiveRow* row, Objects* objects) const {
  const ArchiveRow old = *row;
  if (lost_.contains({old.id, old.level})) {
    *row = ReplaceLost(old, objects);
  } else if (old.level == 0) {
    if (const auto index = patched_.find(old.id); index != patched_.end())
      (*objects)[RowKey(target_, old)] = EncodeSegmentIndex(old.id, index->second, row);
  } else if (const auto page = pages_.find(old.id); page != pages_.end()) {
    VARVE_ASSIGN_OR_RETURN(const std::vector<ArchiveRow> before,
                           DecodeArchivePage(old, page->second.view()));
    std::vector<ArchiveRow> rows = before;
    for (ArchiveRow& each : rows) VARVE_RETURN_IF_ERROR(Rewrite(&each, objects));
    if (rows != before) (*objects)[RowKey(target_, old)] = EncodeArchivePage(old.id, rows, row);
  }
  return absl::OkStatus();
}

// A page lists rows of the level below, so a lost page becomes a chain of pages with one row each.
ArchiveRow ArchivePatcher::ReplaceLost(const ArchiveRow& lost, Objects* objects) const {
  const auto id_at = [&lost](uint8_t level) {
    ArchiveId id = lost.id;
    id.salt += static_cast<uint32_t>(lost.level - level);
    return id;
  };
  SegmentIndex index;
  index.blocks.push_back({lost.span});
  (*objects)[PartKey(target_, id_at(0), 0)] = FillerOf(&index.blocks.front());
  ArchiveRow row;
  std::string bytes = EncodeSegmentIndex(id_at(0), index, &row);
  while (row.level < lost.level) {
    (*objects)[RowKey(target_, row)] = bytes;
    const std::vector<ArchiveRow> below = {row};
    bytes = EncodeArchivePage(id_at(static_cast<uint8_t>(row.level + 1)), below, &row);
  }
  (*objects)[RowKey(target_, row)] = std::move(bytes);
  return row;
}

}  // namespace varve::server
