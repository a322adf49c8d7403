#include "server/cluster/clock_file.h"

#include <cstdlib>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "server/api/feature_level.h"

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
  out.Put<int64_t>(clock.uptime_ms);
  out.Put<int64_t>(0);  // Only release 0.3.0 uses this field.
  out.Put<int64_t>(clock.time.value());
  clock.history.Encode(&out);
  out.Put<uint32_t>(Crc32c(bytes));
  if (clock.steps == ClockSteps() && clock.absences == Absences()) return bytes;
  clock.steps.Encode(&out);
  clock.absences.Encode(&out);
  out.Put<uint32_t>(Crc32c(bytes));
  return bytes;
}

std::optional<StoredClock> DecodeStoredClock(std::string_view bytes) {
  ByteReader in(bytes);
  if (in.GetBytes(kClockMagic.size()) != kClockMagic || in.Get<uint16_t>() != kClockFileVersion)
    return std::nullopt;
  StoredClock clock;
  clock.boot_id = in.GetSized();
  clock.uptime_ms = in.Get<int64_t>();
  in.Get<int64_t>();
  clock.time = WallTime{in.Get<int64_t>()};
  std::optional<ClockHistory> history = ClockHistory::Decode(&in);
  const std::string_view covered = bytes.substr(0, in.position());
  if (!history || in.Get<uint32_t>() != Crc32c(covered) || !in.ok()) return std::nullopt;
  clock.history = *std::move(history);
  if (in.remaining() == 0) return clock;
  clock.steps = ClockSteps::Decode(&in);
  clock.absences = Absences::Decode(&in);
  const std::string_view with_steps = bytes.substr(0, in.position());
  if (in.Get<uint32_t>() != Crc32c(with_steps) || !in.ok()) return std::nullopt;
  return clock;
}

ClockFile::ClockFile(FileSystem& files, const std::string& directory, Executor& writer,
                     ClockWatch& watch, std::string boot_id, WallTime newest_append_time)
    : files_(files),
      path_(JoinPath(directory, "clock")),
      writer_(writer),
      watch_(watch),
      boot_id_(std::move(boot_id)) {
  const absl::StatusOr<std::string> bytes = ReadWholeFile(files_, path_, kMaxClockFileBytes);
  if (const auto stored = bytes.ok() ? DecodeStoredClock(*bytes) : std::nullopt) {
    const bool same_boot = !boot_id_.empty() && stored->boot_id == boot_id_;
    watch_.Resume(stored->time, stored->history,
                  same_boot ? std::optional(stored->uptime_ms) : std::nullopt, stored->steps,
                  stored->absences);
  } else if (newest_append_time > WallTime{}) {
    watch_.Resume(newest_append_time, std::nullopt);
  }
}

void ClockFile::SaveIfDue(uint32_t feature_level, bool closing) {
  int64_t uptime_ms = 0;
  ClockSteps steps;
  Absences absences;
  const ClockReport now = watch_.Report(&uptime_ms, &steps, &absences);
  const bool current = saved_ && !failed_->exchange(false) && now.history == saved_->history &&
                       now.held_ms == saved_->held_ms && now.corrections == saved_->corrections &&
                       std::abs(now.time - saved_->time) < kSaveIntervalMs;
  if (closing ? !saved_ : current) return;
  const bool with_steps = feature_level >= kFeatureLevel13;
  const StoredClock stored{boot_id_,
                           uptime_ms,
                           with_steps ? now.time : now.time - now.held_ms,
                           now.history,
                           with_steps ? steps : ClockSteps(),
                           with_steps ? absences : Absences()};
  writer_.Post(
      [&files = files_, path = path_, failed = failed_, bytes = EncodeStoredClock(stored)] {
        if (!ReplaceFile(files, path, bytes).ok()) failed->store(true);
      });
  saved_ = now;
}

}  // namespace varve::server
