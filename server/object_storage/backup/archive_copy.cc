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
    if (calls_ == 0) std::exchange(done_, nullptr)(absl::OkStatus());
    return;
  }
  walking_ = true;
  ++calls_;
  walk_.Next(lifetime_.Guard(
      [this](const absl::StatusOr<std::optional<ArchiveWalk::Step>>& step) { OnStep(step); }));
}

void ArchiveCopy::OnStep(const absl::StatusOr<std::optional<ArchiveWalk::Step>>& step) {
  walking_ = false;
  const std::optional<ArchiveWalk::Step> next = step.value_or(std::nullopt);
  walked_ = !next;
  if (!next) return EndCall(step.status(), 0);
  const ArchiveRow row = next->row;
  if (row.level > 0) return Store(RowKey(target_.place, row), next->page, 0);
  source_.store->Get(RowKey(source_.place, row), {0, row.object_bytes}, home_,
                     lifetime_.Guard([this, row](const absl::StatusOr<ObjectPart>& index) {
                       const absl::Status status = OnIndex(row, index);
                       if (!status.ok()) return EndCall(status, 0);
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
  for (const ArchiveBlock& block : index->blocks) {
    if (block.position == 0) parts_.push_back({row.id, {}});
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
    const absl::StatusOr<SharedBytes> bytes = WholeRangeOf(key, range, std::move(object));
    if (!bytes.ok()) return EndCall(bytes.status(), part.bytes());
    for (const ArchiveBlock& block : part.blocks) {
      const absl::Status status =
          VerifyArchiveBlock(block, bytes->view().substr(block.position, block.bytes));
      if (!status.ok()) return EndCall(AddContext(status, StrCat("object ", key)), part.bytes());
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
