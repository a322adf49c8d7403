// JournalWriter: how deleted records leave the journal's files. docs/internals/recovery.md,
// "Erasure".
#include <utility>

#include "common/base/error.h"
#include "storage/journal/journal_writer.h"

namespace varve::storage {
namespace {

// Deletions within this time share one erasure.
constexpr Nanos kErasureDelay = 4 * kSecond;
// A sync pass gets this long, because one roll is enough when no frame is needed any more.
constexpr Nanos kErasureSyncWait = kSecond;
// A journal that takes more than this during the delay is busy, and postpones the erasure.
constexpr uint64_t kBusyJournalBytes = 1ull << 20;
constexpr Nanos kLongestErasureDelay = 600 * kSecond;

}  // namespace

void JournalWriter::NoteDeletion() {
  if (spare_executor_ == nullptr || deleted_since_) return;
  deleted_since_ = clock_.Now();
  if (!erase_through_) ScheduleErasure();
}

void JournalWriter::ArmErasure(Nanos wait, void (JournalWriter::*step)()) {
  if (erasure_timer_ != TimerId{}) executor_.Cancel(erasure_timer_);
  erasure_timer_ = executor_.RunAt(clock_.Now() + wait, [weak = weak_from_this(), step] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    self->erasure_timer_ = TimerId{};
    if (self->IsRunning()) ((*self).*step)();
  });
}

bool JournalWriter::IsRunning() const {
  const std::lock_guard lock(mutex_);
  return !abandoned_ && !closing_ && health_.ok();
}

void JournalWriter::ScheduleErasure() {
  bytes_before_erasure_ = files_.bytes_written();
  ArmErasure(kErasureDelay, &JournalWriter::PrepareErasure);
}

void JournalWriter::PrepareErasure() {
  const bool busy = files_.bytes_written() - bytes_before_erasure_ > kBusyJournalBytes;
  if (busy && clock_.Now() < *deleted_since_ + kLongestErasureDelay) return ScheduleErasure();
  if (files_.AnyPinned()) AskForSegmentSync();
  ArmErasure(kErasureSyncWait, &JournalWriter::BeginErasure);
}

void JournalWriter::BeginErasure() {
  deleted_since_.reset();
  erase_through_ = files_.active().generation;
  if (files_.AnyPinned()) AskForSegmentSync();
  ContinueErasure();
}

// Runs again whenever a spare file is ready or frames are released.
void JournalWriter::ContinueErasure() {
  if (!erase_through_ || making_spare_ || erasure_timer_ != TimerId{} || !IsRunning()) return;
  if (const auto used = files_.TakeUsedSpare(*erase_through_)) return StartSpareWork(*used);
  if (!files_.LiveFileHolds(*erase_through_)) {
    erase_through_.reset();
    if (deleted_since_) ScheduleErasure();
    return;
  }
  if (!files_.RollHelpsErase(*erase_through_)) return;
  if (files_.LiveAfterRoll() > std::max<size_t>(options_.max_live_files, 2)) return;
  // A roll that had to fill a file itself would hold up commits.
  if (const auto work = spare_refused_ ? std::nullopt : files_.TakeSpareWork(/*at_once=*/true))
    return StartSpareWork(*work);
  // A batch that waits for room has a better claim to the next file.
  if (!staged_.empty()) return ArmErasure(kErasureDelay, &JournalWriter::ContinueErasure);
  const absl::Status status = Roll(0);
  if (ReasonOf(status) == Reason::NO_SPACE)
    return ArmErasure(kErasureDelay, &JournalWriter::ContinueErasure);
  if (!status.ok()) return Fail(status);
  if (files_.OlderPinned()) AskForSegmentSync();
  ContinueErasure();
}

void JournalWriter::RetryErasureLater() {
  if (erase_through_) ArmErasure(kErasureDelay, &JournalWriter::ContinueErasure);
}

}  // namespace varve::storage
