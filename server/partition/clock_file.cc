#include "server/partition/clock_file.h"

#include <cstdlib>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"

namespace varve::server {
namespace {

constexpr std::string_view kClockMagic = "VARVECLK";
constexpr uint16_t kClockFileVersion = 1;
constexpr size_t kMaxClockFileBytes = 4096;

}  // namespace

std::string EncodeStoredClock(const StoredClock& clock) {
  std::string bytes;
  ByteWriter out(&bytes);
  out.PutBytes(kClockMagic);
  out.Put(kClockFileVersion);
  out.Put(static_cast<uint32_t>(clock.boot_id.size()));
  out.PutBytes(clock.boot_id);
  out.Put<int64_t>(clock.record.uptime_ms);
  out.Put<int64_t>(clock.record.jump_ms);
  out.Put<int64_t>(clock.record.report.time.value());
  clock.record.report.history.Encode(&out);
  out.Put<uint32_t>(Crc32c(bytes));
  return bytes;
}

std::optional<StoredClock> DecodeStoredClock(std::string_view bytes) {
  ByteReader in(bytes);
  if (in.GetBytes(kClockMagic.size()) != kClockMagic || in.Get<uint16_t>() != kClockFileVersion)
    return std::nullopt;
  StoredClock clock;
  clock.boot_id = in.GetSized();
  clock.record.uptime_ms = in.Get<int64_t>();
  clock.record.jump_ms = in.Get<int64_t>();
  clock.record.report.time = WallTime{in.Get<int64_t>()};
  std::optional<ClockHistory> history = ClockHistory::Decode(&in);
  const std::string_view covered = bytes.substr(0, in.position());
  if (!history || in.Get<uint32_t>() != Crc32c(covered) || !in.ok()) return std::nullopt;
  clock.record.report.history = *std::move(history);
  return clock;
}

ClockFile::ClockFile(FileSystem& files, const std::string& directory, Executor& writer,
                     ClockWatch& watch, std::string boot_id)
    : files_(files),
      path_(JoinPath(directory, "clock")),
      writer_(writer),
      watch_(watch),
      boot_id_(std::move(boot_id)) {
  const absl::StatusOr<std::string> bytes = ReadWholeFile(files_, path_, kMaxClockFileBytes);
  if (!bytes.ok()) return;
  const std::optional<StoredClock> stored = DecodeStoredClock(*bytes);
  resumed_ = stored.has_value();
  if (stored) watch_.Resume(stored->record, !boot_id_.empty() && stored->boot_id == boot_id_);
}

void ClockFile::SaveIfDue() {
  ClockRecord record = watch_.Record();
  if (saved_ && !failed_->exchange(false) && record.report.history == saved_->report.history &&
      std::abs(record.jump_ms - saved_->jump_ms) <= ClockWatch::kMostOffMs &&
      record.uptime_ms - saved_->uptime_ms < kSaveInterval / kMillisecond)
    return;
  Save(std::move(record));
}

void ClockFile::Refresh() {
  if (saved_) Save(watch_.Record());
}

void ClockFile::Save(ClockRecord record) {
  writer_.Post([&files = files_, path = path_, failed = failed_,
                bytes = EncodeStoredClock({boot_id_, record})] {
    if (!ReplaceFile(files, path, bytes).ok()) failed->store(true);
  });
  saved_ = std::move(record);
}

}  // namespace varve::server
