#include "server/object_storage/backup/archive_copy.h"

#include <utility>

#include "common/base/error.h"
#include "server/object_storage/archive/download_cache.h"

namespace varve::server {
namespace {

constexpr size_t kArchiveCallsAtOnce = 8;
constexpr size_t kArchiveBytesAtOnce = size_t{12} << 20;

}  // namespace

void ArchiveCopy::Run(ObjectStore::Done done) {
  done_ = std::move(done);
  Advance();
}

void ArchiveCopy::Advance() {
  while (!parts_.empty() && calls_ < kArchiveCallsAtOnce && held_bytes_ < kArchiveBytesAtOnce) {
    BeginPart(parts_.front());
    parts_.pop_front();
  }
  if (!parts_.empty() || walking_ || calls_ >= kArchiveCallsAtOnce) return;
  if (walked_) {
    if (calls_ == 0) StorePatches();
    return;
  }
  walking_ = true;
  ++calls_;
  walk_.Next(lifetime_.Guard(
      [this, row = walk_.upcoming()](const absl::StatusOr<std::optional<ArchiveWalk::Step>>& step) {
        OnStep(row, step);
      }));
}

// They replace copied objects, so they come when all of those are stored.
void ArchiveCopy::StorePatches() {
  if (patcher_ && patcher_->has_losses()) {
    absl::StatusOr<ArchiveList> list = patcher_->Finish(&patches_);
    if (!list.ok()) return std::exchange(done_, nullptr)(list.status());
    list_ = *std::move(list);
    patcher_.reset();
  }
  if (patches_.empty()) return std::exchange(done_, nullptr)(absl::OkStatus());
  auto patch = patches_.extract(patches_.begin());
  ++calls_;
  Store(patch.key(), SharedBytes::Take(std::move(patch.mapped())), 0);
}

bool ArchiveCopy::Accepts(const absl::Status& status) const {
  return patcher_ && ReasonOf(status) == Reason::DATA_LOSS;
}

void ArchiveCopy::FailRow(const ArchiveRow& row, const absl::Status& status) {
  if (!Accepts(status)) return EndCall(status, 0);
  patcher_->NoteLostRow(row, status);
  EndCall(absl::OkStatus(), 0);
}

void ArchiveCopy::OnStep(const ArchiveRow& row,
                         const absl::StatusOr<std::optional<ArchiveWalk::Step>>& step) {
  walking_ = false;
  if (!step.ok()) return FailRow(row, step.status());
  const std::optional<ArchiveWalk::Step>& next = *step;
  walked_ = !next;
  if (!next) return EndCall(absl::OkStatus(), 0);
  if (row.level > 0 && patcher_) patcher_->NotePage(row, next->page);
  if (row.level > 0) return Store(RowKey(target_.place, row), next->page, 0);
  source_.store->Get(RowKey(source_.place, row), {0, row.object_bytes}, home_,
                     lifetime_.Guard([this, row](const absl::StatusOr<ObjectPart>& index) {
                       const absl::Status status = OnIndex(row, index);
                       if (!status.ok()) return FailRow(row, status);
                       Store(RowKey(target_.place, row), index->bytes, 0);
                     }));
  Advance();
}

absl::Status ArchiveCopy::OnIndex(const ArchiveRow& row, absl::StatusOr<ObjectPart> object) {
  const std::string key = RowKey(source_.place, row);
  VARVE_ASSIGN_OR_RETURN(const SharedBytes bytes,
                         WholeRangeOf(key, {0, row.object_bytes}, std::move(object)));
  const absl::StatusOr<SegmentIndex> index = DecodeSegmentIndex(row, bytes.view());
  if (!index.ok()) return AddContext(index.status(), StrCat("object ", key));
  const auto shared = patcher_ ? std::make_shared<const SegmentIndex>(*index) : nullptr;
  for (const ArchiveBlock& block : index->blocks) {
    if (block.position == 0) parts_.push_back({row.id, {}, shared});
    parts_.back().blocks.push_back(block);
  }
  return absl::OkStatus();
}

void ArchiveCopy::BeginPart(const Part& part) {
  ++calls_;
  held_bytes_ += part.bytes();
  if (target_.store == nullptr) return ReadPart(part);
  target_.store->Get(PartKey(target_.place, part.id, part.number()), {0, 1}, home_,
                     lifetime_.Guard([this, part](const absl::StatusOr<ObjectPart>& copy) {
                       if (!copy.ok() || copy->object_size != part.bytes()) return ReadPart(part);
                       if (progress_) progress_(part.bytes());
                       EndCall(absl::OkStatus(), part.bytes());
                     }));
}

void ArchiveCopy::ReadPart(const Part& part) {
  const std::string key = PartKey(source_.place, part.id, part.number());
  const ObjectRange range{0, part.bytes()};
  auto take = [this, part, key, range](absl::StatusOr<ObjectPart> object) {
    absl::StatusOr<SharedBytes> bytes = WholeRangeOf(key, range, std::move(object));
    absl::Status status = bytes.status();
    for (const ArchiveBlock& block : part.blocks) {
      if (!status.ok()) break;
      status = VerifyArchiveBlock(block, bytes->view().substr(block.position, block.bytes));
      if (!status.ok()) status = AddContext(status, StrCat("object ", key));
    }
    if (Accepts(status)) {
      bytes = SharedBytes::Take(patcher_->PatchPart(part.id, *part.index, part.number(),
                                                    bytes.ok() ? bytes->view() : std::string_view(),
                                                    status));
    } else if (!status.ok()) {
      return EndCall(status, part.bytes());
    }
    if (progress_) progress_(part.bytes());
    Store(PartKey(target_.place, part.id, part.number()), *bytes, part.bytes());
  };
  source_.store->Get(key, range, home_, lifetime_.Guard(std::move(take)));
}

void ArchiveCopy::Store(std::string key, SharedBytes bytes, size_t held) {
  if (target_.store == nullptr) return EndCall(absl::OkStatus(), held);
  target_.store->Put(
      std::move(key), BytesSource(std::move(bytes)), home_,
      lifetime_.Guard([this, held](const absl::Status& status) { EndCall(status, held); }));
}

void ArchiveCopy::EndCall(const absl::Status& status, size_t held) {
  --calls_;
  held_bytes_ -= held;
  if (status.ok()) return Advance();
  lifetime_.Renew();
  std::exchange(done_, nullptr)(status);
}

}  // namespace varve::server
