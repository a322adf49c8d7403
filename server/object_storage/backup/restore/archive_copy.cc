#include "server/object_storage/backup/restore/archive_copy.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"

namespace varve::server {

ArchiveCopy::ArchiveCopy(const ArchiveList& list, const ArchiveSite& source,
                         const ArchiveSite& target, Progress progress, LossReport accept_loss)
    : ArchiveCheck(source.store, source.place.generation, {.reads = Reads::kAll}),
      source_(source.place.group),
      target_(target),
      progress_(std::move(progress)),
      accept_loss_(std::move(accept_loss)),
      list_(list) {
  AddList(source_, list);
}

AsyncStatus ArchiveCopy::Copy() {
  VARVE_CO_RETURN_IF_ERROR(co_await Run());
  if (accept_loss_)
    for (ArchiveRow& row : list_.rows) Rewrite(&row);
  // The patches replace copied objects, so they come when all of those are stored.
  for (auto& patch : patches_)
    VARVE_CO_RETURN_IF_ERROR(
        co_await target_.store.Put(patch.first, SharedBytes::Take(std::move(patch.second))));
  co_return absl::OkStatus();
}

std::string ArchiveCopy::TargetKey(const Object& object) const {
  const ArchiveRow& row = nodes()[object.node].row;
  return object.index ? PartKey(target_.place, row.id, object.part) : RowKey(target_.place, row);
}

void ArchiveCopy::Read(const Object& object) {
  if (object.index == nullptr) return ArchiveCheck::Read(object);
  auto take = [this, object](const absl::StatusOr<ObjectPart>& copy) {
    if (!copy.ok() || copy->object_size != object.bytes) return ArchiveCheck::Read(object);
    if (progress_) progress_(object.bytes);
    EndRead(object, absl::OkStatus());
  };
  target_.store.objects().Get(TargetKey(object), {0, 1}, store_.home(),
                              lifetime_.Guard(std::move(take)));
}

void ArchiveCopy::OnChecked(const Object& object, const SharedBytes& bytes,
                            const absl::Status& status) {
  const ArchiveRow& row = nodes()[object.node].row;
  SharedBytes stored = bytes;
  if (!status.ok()) {
    if (!accept_loss_ || ReasonOf(status) != Reason::DATA_LOSS) return EndRead(object, status);
    if (object.index == nullptr) {
      lost_.insert(row.id);
      ReportLoss({row.span.base_offset, row.span.next_offset}, status);
      return EndRead(object, absl::OkStatus());
    }
    stored = SharedBytes::Take(PatchPart(object, bytes.view(), status));
  }
  if (progress_ && object.index != nullptr) progress_(object.bytes);
  target_.store.objects().Put(
      TargetKey(object), BytesSource(std::move(stored)), store_.home(),
      lifetime_.Guard([this, object](const absl::Status& put) { EndRead(object, put); }));
}

// --- Accepted losses

void ArchiveCopy::ReportLoss(OffsetRange lost, const absl::Status& why) const {
  if (lost.to > list_.start)
    accept_loss_(LostOffsets(std::max(lost.from, list_.start), lost.to, why));
}

std::string ArchiveCopy::FillerOf(ArchiveBlock* block) const {
  EntryHeader range;
  range.group = target_.place.group;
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

std::string ArchiveCopy::PatchPart(const Object& part, std::string_view bytes,
                                   const absl::Status& why) {
  const ArchiveId& id = nodes()[part.node].row.id;
  std::string out;
  std::vector<OffsetRange> missing;
  for (ArchiveBlock& block : patched_.try_emplace(id, *part.index).first->second.blocks) {
    if (block.part != part.part) continue;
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
  for (const OffsetRange& range : missing) ReportLoss(range, why);
  return out;
}

void ArchiveCopy::Rewrite(ArchiveRow* row) {
  const ArchiveRow old = *row;
  if (lost_.contains(old.id)) {
    *row = ReplaceLost(old);
  } else if (old.level == 0) {
    if (const auto index = patched_.find(old.id); index != patched_.end())
      patches_[RowKey(target_.place, old)] = EncodeSegmentIndex(old.id, index->second, row);
  } else if (const auto page = contents().find({source_, old.id}); page != contents().end()) {
    std::vector<ArchiveRow> rows = page->second.rows;
    for (ArchiveRow& each : rows) Rewrite(&each);
    if (rows != page->second.rows)
      patches_[RowKey(target_.place, old)] = EncodeArchivePage(old.id, rows, row);
  }
}

// A page lists rows of the level below, so a lost page becomes a chain of pages with one row each.
ArchiveRow ArchiveCopy::ReplaceLost(const ArchiveRow& lost) {
  const auto id_at = [&lost](uint8_t level) {
    ArchiveId id = lost.id;
    id.salt += static_cast<uint32_t>(lost.level - level);
    return id;
  };
  SegmentIndex index;
  index.blocks.push_back({lost.span});
  patches_[PartKey(target_.place, id_at(0), 0)] = FillerOf(&index.blocks.front());
  ArchiveRow row;
  std::string bytes = EncodeSegmentIndex(id_at(0), index, &row);
  while (row.level < lost.level) {
    patches_[RowKey(target_.place, row)] = bytes;
    const std::vector<ArchiveRow> below = {row};
    bytes = EncodeArchivePage(id_at(static_cast<uint8_t>(row.level + 1)), below, &row);
  }
  patches_[RowKey(target_.place, row)] = std::move(bytes);
  return row;
}

}  // namespace varve::server
