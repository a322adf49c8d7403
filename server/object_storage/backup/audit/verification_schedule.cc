#include "server/object_storage/backup/audit/verification_schedule.h"

#include <algorithm>
#include <utility>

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

Nanos VerificationStepOf(const BackupOptions& options) {
  return std::clamp(options.verify_period / 100, kShortestVerificationStep,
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
      changed_(std::move(changed)),
      verifier_(*parts.options.store, parts.home),
      timer_(parts.home, parts.clock) {}

int64_t VerificationSchedule::PeriodMs(int percent) const {
  return parts_.options.verify_period / kMillisecond * percent / 100;
}

std::optional<WallTime> VerificationSchedule::verified_since() const {
  const int64_t covered = memory_.verification().covered_ms();
  if (parts_.options.verify_period == 0 || covered == 0) return std::nullopt;
  return WallTime(covered);
}

// A backup that is older than the schedule has its first pass at once.
void VerificationSchedule::Start() {
  if (parts_.options.verify_period == 0 || std::exchange(started_, true)) return;
  if (stored::ScheduledVerification& state = memory_.mutable_verification();
      state.covered_ms() == 0) {
    const WallTime now = parts_.clock.Wall();
    state.set_covered_ms(now.value());
    if (!inventory_.points().empty()) state.set_begun_ms(now.value());
  }
  timer_.Arm(0, [this] { Review(); });
}

// After the clock was set back, the stored times say nothing about the age of the last pass.
void VerificationSchedule::Review() {
  stored::ScheduledVerification& state = memory_.mutable_verification();
  const int64_t now = parts_.clock.Wall().value();
  if (std::max(state.covered_ms(), state.begun_ms()) > now + kToleratedSkewMs) {
    state.Clear();
    state.set_covered_ms(now - PeriodMs(kBeginPercent));
  }
  if (state.begun_ms() == 0) {
    if (now - state.covered_ms() < PeriodMs(kBeginPercent))
      return timer_.Arm(VerificationStepOf(parts_.options), [this] { Review(); });
    state.set_begun_ms(now);
  }
  checker_.Check({.done = lifetime_.Guard([this](bool checked) {
    checked ? Plan() : Postpone(checker_.failure(), [this] { Review(); });
  })});
}

void VerificationSchedule::Plan() {
  left_ = inventory_.needs().Objects();
  std::erase_if(left_, [this](const NeededObject& object) {
    return object.key <= memory_.verification().last_key();
  });
  std::ranges::sort(left_, std::greater<>(), &NeededObject::key);
  bytes_left_ = 0;
  for (const NeededObject& object : left_) bytes_left_ += object.bytes + kBytesPerRequest;
  ReadNext();
}

void VerificationSchedule::ReadNext() {
  for (; !left_.empty() && !inventory_.FindObject(left_.back().key); left_.pop_back())
    bytes_left_ -= left_.back().bytes + kBytesPerRequest;
  if (left_.empty()) return Finish();
  read_begun_ = parts_.clock.Now();
  verifier_.Verify(left_.back(), inventory_.points(), [this](const absl::Status& status) {
    status.ok() ? Advance() : OnFailedRead(status);
  });
}

// The fault is the object's only if the store serves the identity object.
void VerificationSchedule::OnFailedRead(const absl::Status& why) {
  if (!BarsRestore(why)) return Postpone(MessageOf(why), [this] { ReadNext(); });
  auto take = [this, why](const absl::Status& own) {
    if (!own.ok()) return Postpone(MessageOf(own), [this] { ReadNext(); });
    memory_.NoteFailedRead(why, left_.back().key).set_scheduled(true);
    inventory_.Judge();
    Save();
    Advance();
  };
  CheckOwnStore(*parts_.options.store, memory_.identity_key(), parts_.home, lifetime_.Guard(take));
}

// The object gets its share of the time that is left.
void VerificationSchedule::Advance() {
  stored::ScheduledVerification& state = memory_.mutable_verification();
  const uint64_t bytes = left_.back().bytes + kBytesPerRequest;
  const double seconds_left = static_cast<double>(state.begun_ms() + PeriodMs(kSpreadPercent) -
                                                  parts_.clock.Wall().value()) /
                              1000;
  const double share = static_cast<double>(bytes) / static_cast<double>(bytes_left_);
  const double seconds =
      std::clamp(seconds_left * share, 0.0, static_cast<double>(bytes) / kLeastBytesPerSecond);
  state.set_last_key(left_.back().key);
  bytes_left_ -= bytes;
  left_.pop_back();
  const MonoTime now = parts_.clock.Now();
  if (!std::exchange(failure_, {}).empty() || now - saved_at_ >= VerificationStepOf(parts_.options))
    Save();
  const Nanos pause =
      static_cast<Nanos>(seconds * static_cast<double>(kSecond)) - (now - read_begun_);
  timer_.Arm(left_.empty() ? 0 : std::max<Nanos>(pause, 0), [this] { ReadNext(); });
}

void VerificationSchedule::Finish() {
  stored::ScheduledVerification& state = memory_.mutable_verification();
  const int64_t begun = state.begun_ms();
  state.Clear();
  state.set_covered_ms(begun);
  left_ = std::vector<NeededObject>();
  failure_.clear();
  Save();
  timer_.Arm(VerificationStepOf(parts_.options), [this] { Review(); });
}

void VerificationSchedule::Postpone(std::string_view why, Task retry) {
  failure_ = why;
  changed_();
  timer_.Arm(VerificationStepOf(parts_.options), std::move(retry));
}

void VerificationSchedule::Save() {
  saved_at_ = parts_.clock.Now();
  memory_.Save([](const absl::Status& /*status*/) {});
  changed_();
}

}  // namespace varve::server
