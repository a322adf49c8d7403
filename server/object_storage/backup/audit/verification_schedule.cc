#include "server/object_storage/backup/audit/verification_schedule.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr int kBeginPercent = 70;
constexpr int kSpreadPercent = 25;
// A small backup is not spread over days. The pace counts each request like this many bytes.
constexpr double kLeastBytesPerSecond = 1 << 20;
constexpr uint64_t kBytesPerRequest = 64 << 10;
// For reviews, retries and saves of the position. A short period makes it shorter.
constexpr Nanos kLongestVerificationStep = 60 * kSecond;
constexpr Nanos kShortestVerificationStep = 100 * kMillisecond;
// The clocks of two controllers may differ by this much.
constexpr int64_t kToleratedSkewMs = 60'000;

Nanos VerificationStepOf(const BackupParts& parts) {
  return std::clamp(parts.verify_period() / 100, kShortestVerificationStep,
                    kLongestVerificationStep);
}

}  // namespace

VerificationSchedule::VerificationSchedule(const BackupParts& parts, StoreMemory& memory,
                                           StoreInventory& inventory, PointChecker& checker,
                                           std::function<void()> changed)
    : parts_(parts),
      memory_(memory),
      inventory_(inventory),
      checker_(checker),
      changed_(std::move(changed)) {}

int64_t VerificationSchedule::PeriodMs(int percent) const {
  return parts_.verify_period() / kMillisecond * percent / 100;
}

std::optional<WallTime> VerificationSchedule::verified_since() const {
  const int64_t covered = memory_.verification().covered_ms();
  if (parts_.verify_period() == 0 || covered == 0) return std::nullopt;
  return WallTime(covered);
}

// A backup that is older than the schedule has its first pass at once.
void VerificationSchedule::Start() {
  if (parts_.verify_period() == 0 || std::exchange(started_, true)) return;
  if (stored::ScheduledVerification& state = memory_.mutable_verification();
      state.covered_ms() == 0) {
    const WallTime now = parts_.clock.Wall();
    state.set_covered_ms(now.value());
    if (!inventory_.points().empty()) state.set_begun_ms(now.value());
  }
  scope_.Start(Run());
}

Async<void> VerificationSchedule::Run() {
  for (Nanos pause = 0;; pause = VerificationStepOf(parts_)) {
    co_await parts_.Sleep(pause);
    if (parts_.verify_period() == 0) break;
    if (!Review()) continue;
    const bool checked = co_await checker_.AwaitCheck();
    if (checked) {
      co_await RunPass();
    } else {
      ShowFailure(checker_.failure());
    }
  }
  started_ = false;
}

// After the clock was set back, the stored times say nothing about the age of the last pass.
bool VerificationSchedule::Review() {
  stored::ScheduledVerification& state = memory_.mutable_verification();
  const int64_t now = parts_.clock.Wall().value();
  if (std::max(state.covered_ms(), state.begun_ms()) > now + kToleratedSkewMs) {
    state.Clear();
    state.set_covered_ms(now - PeriodMs(kBeginPercent));
  }
  if (state.begun_ms() == 0) {
    if (now - state.covered_ms() < PeriodMs(kBeginPercent)) return false;
    state.set_begun_ms(now);
  }
  return true;
}

Async<void> VerificationSchedule::RunPass() {
  const Nanos step = VerificationStepOf(parts_);
  std::vector<NeededObject> left = inventory_.needs().Objects();  // the next one is last
  std::erase_if(left, [this](const NeededObject& object) {
    return object.key <= memory_.verification().last_key();
  });
  std::ranges::sort(left, std::greater<>(), &NeededObject::key);
  uint64_t bytes_left = 0;
  for (const NeededObject& object : left) bytes_left += object.bytes + kBytesPerRequest;
  while (!left.empty()) {
    if (parts_.verify_period() == 0) co_return;
    const uint64_t bytes = left.back().bytes + kBytesPerRequest;
    if (inventory_.FindObject(left.back().key)) {
      const MonoTime begun = parts_.clock.Now();
      const absl::Status status = co_await Verify(left.back());
      if (!status.ok()) {
        ShowFailure(MessageOf(status));
        co_await parts_.Sleep(step);
        continue;
      }
      memory_.mutable_verification().set_last_key(left.back().key);
      const MonoTime now = parts_.clock.Now();
      if (!std::exchange(failure_, {}).empty() || now - saved_at_ >= step) Save();
      const Nanos pause = left.size() == 1 ? 0 : ShareOfTime(bytes, bytes_left) - (now - begun);
      co_await parts_.Sleep(std::max<Nanos>(pause, 0));
    }
    bytes_left -= bytes;
    left.pop_back();
  }
  stored::ScheduledVerification& state = memory_.mutable_verification();
  const int64_t covered = state.begun_ms();
  state.Clear();
  state.set_covered_ms(covered);
  failure_.clear();
  Save();
}

// The fault is the object's only if the store serves the identity object.
AsyncStatus VerificationSchedule::Verify(const NeededObject& object) {
  const absl::Status status = co_await verifier_.Verify(object, inventory_.points());
  if (status.ok() || !BarsRestore(status)) co_return status;
  VARVE_CO_RETURN_IF_ERROR(co_await CheckOwnStore(parts_.store(), memory_.identity_key()));
  memory_.NoteFailedRead(status, object.key).set_scheduled(true);
  inventory_.Judge();
  Save();
  co_return absl::OkStatus();
}

Nanos VerificationSchedule::ShareOfTime(uint64_t bytes, uint64_t bytes_left) const {
  const int64_t end_ms = memory_.verification().begun_ms() + PeriodMs(kSpreadPercent);
  const double seconds_left = static_cast<double>(end_ms - parts_.clock.Wall().value()) / 1000;
  const double share = static_cast<double>(bytes) / static_cast<double>(bytes_left);
  const double seconds =
      std::clamp(seconds_left * share, 0.0, static_cast<double>(bytes) / kLeastBytesPerSecond);
  return static_cast<Nanos>(seconds * static_cast<double>(kSecond));
}

void VerificationSchedule::ShowFailure(std::string_view why) {
  failure_ = why;
  changed_();
}

void VerificationSchedule::Save() {
  saved_at_ = parts_.clock.Now();
  scope_.Start(memory_.Save(), [](const absl::Status& /*status*/) {});
  changed_();
}

}  // namespace varve::server
