#include "storage/disk/space_reserve.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/env/random.h"

namespace varve::storage {
namespace {

// How often a disk that was full is asked for room.
constexpr Nanos kFillRetry = 500 * kMillisecond;
// Replicas share blocks of the reserve by so many, so that not every creation changes the file.
constexpr uint64_t kReplicaStep = 16;

uint64_t RoundUp(uint64_t value, uint64_t step) { return (value + step - 1) / step * step; }

// Random bytes, because the file system may compress or deduplicate any others.
absl::Status WriteNoise(File& file, uint64_t from, uint64_t to) {
  const std::unique_ptr<Random> random = SeededRandom(from);
  std::string noise(limits::kMiB, '\0');
  for (; from < to; from += noise.size()) {
    for (size_t at = 0; at < noise.size(); at += sizeof(uint64_t))
      StoreLittle(noise.data() + at, random->Next());
    VARVE_RETURN_IF_ERROR(file.WriteAt(from, std::string_view(noise).substr(0, to - from)));
  }
  return absl::OkStatus();
}

// Some file systems accept an allocation and reserve nothing.
absl::Status ExtendWithOwnSpace(File& file, uint64_t from, uint64_t to) {
  VARVE_ASSIGN_OR_RETURN(const uint64_t before, file.AllocatedBytes());
  VARVE_RETURN_IF_ERROR(file.Allocate(to, /*zero_fill=*/false));
  VARVE_ASSIGN_OR_RETURN(const uint64_t after, file.AllocatedBytes());
  if (after >= before + (to - from)) return absl::OkStatus();
  absl::Status written = WriteNoise(file, from, to);
  if (!written.ok()) file.Truncate(from).IgnoreError();
  return written;
}

}  // namespace

SpaceReserve::SpaceReserve(FileSystem& files, std::string path, Sizes sizes, Executor& executor,
                           const Clock& clock)
    : files_(files), path_(std::move(path)), sizes_(sizes), executor_(executor), clock_(clock) {}

absl::Status SpaceReserve::Open() {
  if (sizes_.reserve_bytes == 0) return absl::OkStatus();
  const std::lock_guard file_lock(file_mutex_);
  auto file = files_.Open(path_, OpenMode::kReadWrite);
  if (absl::IsNotFound(file.status())) file = files_.Open(path_, OpenMode::kCreate);
  if (!file.ok()) return file.status();
  file_ = *std::move(file);
  VARVE_ASSIGN_OR_RETURN(uint64_t size, file_->Size());
  VARVE_ASSIGN_OR_RETURN(const uint64_t allocated, file_->AllocatedBytes());
  // Cutting a sparse or cloned copy would free nothing.
  if (allocated < size && file_->Truncate(0).ok()) size = 0;
  const std::lock_guard lock(mutex_);
  stats_.reserve = size;
  return absl::OkStatus();
}

// Unlike Grow, this ignores the reported free space, which lags behind a truncation. It allocates
// in steps, because a failed allocation keeps nothing.
void SpaceReserve::Reallocate() {
  const std::lock_guard file_lock(file_mutex_);
  const uint64_t before = stats().reserve;
  if (before == 0 || !file_->Truncate(0).ok()) return;
  uint64_t size = 0;
  while (size < before) {
    const uint64_t next = std::min<uint64_t>(before, size + limits::kMiB);
    if (!file_->Allocate(next, /*zero_fill=*/false).ok()) break;
    size = next;
  }
  const std::lock_guard lock(mutex_);
  stats_.reserve = size;
}

absl::Status SpaceReserve::ReleaseAll() {
  const std::lock_guard file_lock(file_mutex_);
  if (file_ == nullptr) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(file_->Truncate(0));
  const std::lock_guard lock(mutex_);
  stats_.reserve = 0;
  is_short_.store(true);
  return absl::OkStatus();
}

void SpaceReserve::Start(uint64_t replicas) {
  const std::lock_guard lock(mutex_);
  started_ = true;
  running_ = file_ != nullptr;
  replicas_ = replicas;
  stats_.reserve_target = Target();
  PostFill();
}

void SpaceReserve::SetReplicas(uint64_t replicas) {
  const std::lock_guard lock(mutex_);
  replicas_ = replicas;
  const uint64_t before = std::exchange(stats_.reserve_target, Target());
  if (stats_.reserve_target > before) PostFill();
}

void SpaceReserve::Detach() {
  const std::lock_guard lock(mutex_);
  started_ = running_ = false;
}

bool SpaceReserve::started() const {
  const std::lock_guard lock(mutex_);
  return started_;
}

// mutex_ held, as in the following two.
uint64_t SpaceReserve::Target() const {
  if (sizes_.reserve_bytes == 0) return 0;
  return RoundUp(sizes_.dirty_bytes + sizes_.reserve_bytes, limits::kBlockBytes) +
         RoundUp(replicas_ + 1, kReplicaStep) * limits::kBlockBytes;
}

void SpaceReserve::PostFill() {
  if (!running_ || std::exchange(fill_posted_, true)) return;
  executor_.Post([weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Fill();
  });
}

void SpaceReserve::ArmRetry() {
  if (!running_ || std::exchange(retry_armed_, true)) return;
  executor_.RunAt(clock_.Now() + kFillRetry, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self == nullptr) return;
    {
      const std::lock_guard lock(self->mutex_);
      self->retry_armed_ = false;
      if (!self->running_) return;
    }
    self->Fill();
  });
}

// An error other than a full disk is met again by whatever is written next, and told there.
void SpaceReserve::Fill() {
  const std::lock_guard file_lock(file_mutex_);
  {
    const std::lock_guard lock(mutex_);
    fill_posted_ = false;
    if (!running_) return;
  }
  const bool grown = Grow().ok();
  const auto size = file_->Size();
  const std::lock_guard lock(mutex_);
  if (size.ok()) stats_.reserve = *size;
  const bool whole = grown && stats_.reserve >= stats_.reserve_target;
  is_short_.store(!whole);
  if (!whole) ArmRetry();
}

// As far as the disk has room; of what does not suffice, half is left to others.
absl::Status SpaceReserve::Grow() {
  uint64_t present = 0;
  uint64_t target = 0;
  {
    const std::lock_guard lock(mutex_);
    present = stats_.reserve;
    target = stats_.reserve_target;
  }
  if (present > target) return file_->Truncate(target);  // a setting was lowered
  if (present == target) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const SpaceInfo space, files_.Space(path_));
  if (space.free_bytes < target - present) {
    target = present + space.free_bytes / 2 / limits::kBlockBytes * limits::kBlockBytes;
  }
  return target == present ? absl::OkStatus() : ExtendWithOwnSpace(*file_, present, target);
}

absl::Status SpaceReserve::Draw(uint64_t bytes) {
  const std::lock_guard file_lock(file_mutex_);
  uint64_t present = 0;
  {
    const std::lock_guard lock(mutex_);
    present = stats_.reserve;
    is_short_.store(file_ != nullptr);
    ArmRetry();
  }
  if (file_ == nullptr || present == 0)
    return MakeError(Reason::NO_SPACE, "the disk is full, and its reserve is used up");
  const uint64_t less = RoundUp(std::max<uint64_t>(bytes, 1), limits::kBlockBytes);
  const uint64_t left = less >= present ? 0 : present - less;
  VARVE_RETURN_IF_ERROR(file_->Truncate(left));
  const std::lock_guard lock(mutex_);
  stats_.reserve = left;
  ++stats_.draws;
  return absl::OkStatus();
}

void SpaceReserve::Charge(uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  stats_.under_way += bytes;
}

void SpaceReserve::Return(uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  VARVE_CHECK(bytes <= stats_.under_way, "returned ", bytes, " of ", stats_.under_way,
              " bytes under way to segments");
  stats_.under_way -= bytes;
}

uint64_t SpaceReserve::KeptFrom(SpaceClass wanted) const {
  switch (wanted) {
    case SpaceClass::kData:
      return UINT64_MAX;
    case SpaceClass::kAdmitted:
      return sizes_.reserve_bytes / 2;
    case SpaceClass::kSystem:
      return sizes_.reserve_bytes / 4;
    case SpaceClass::kVital:
      return 0;
  }
  return UINT64_MAX;
}

absl::Status SpaceReserve::Admit(SpaceClass wanted, uint64_t dirty_bytes) const {
  if (!is_short()) return absl::OkStatus();
  const std::lock_guard lock(mutex_);
  const uint64_t taken = std::max(stats_.under_way, dirty_bytes);
  if (stats_.reserve > taken && stats_.reserve - taken > KeptFrom(wanted)) return absl::OkStatus();
  return MakeError(Reason::NO_SPACE, "the disk is full: \"", path_, "\" holds ", stats_.reserve,
                   " of ", stats_.reserve_target, " reserved bytes");
}

// A trim that ends inside a segment must copy the rest of that segment before it frees anything. On
// a full disk, it borrows that space here.
bool SpaceReserve::CanLend(uint64_t bytes, uint64_t dirty_bytes) const {
  const std::lock_guard lock(mutex_);
  const uint64_t taken = std::max(stats_.under_way, dirty_bytes);
  return is_short() && stats_.reserve > taken + bytes + KeptFrom(SpaceClass::kSystem);
}

SpaceStats SpaceReserve::stats() const {
  const std::lock_guard lock(mutex_);
  SpaceStats stats = stats_;
  stats.is_short = is_short();
  return stats;
}

}  // namespace varve::storage
