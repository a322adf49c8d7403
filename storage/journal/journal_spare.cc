#include "storage/journal/journal_spare.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "storage/format/file_header.h"

namespace varve::storage {
namespace {

// Slices and commits take turns on the disk. Up to two files are filled while three quarters of one
// are written.
constexpr uint64_t kCommitsPerSlice = 4;
constexpr uint64_t kLeastSliceBytes = 128ull << 10;

}  // namespace

void JournalSpare::Make(FileSystem& files, const std::string& directory, const std::string& name,
                        bool exists, uint64_t bytes, Executor& executor, Owner owner, Done done) {
  std::shared_ptr<JournalSpare>(new JournalSpare(files, directory, name, exists, bytes, executor,
                                                 std::move(owner), std::move(done)))
      ->PostSlice();
}

void JournalSpare::Clear(FileSystem& files, const std::string& directory, const std::string& name,
                         uint64_t bytes, Executor& executor, Owner owner, Done done) {
  const std::shared_ptr<JournalSpare> spare(new JournalSpare(
      files, directory, name, /*exists=*/true, bytes, executor, std::move(owner), std::move(done)));
  spare->clears_ = true;
  spare->PostSlice();
}

JournalSpare::JournalSpare(FileSystem& files, const std::string& directory, const std::string& name,
                           bool exists, uint64_t bytes, Executor& executor, Owner owner, Done done)
    : files_(files),
      directory_(directory),
      path_(JoinPath(directory, name)),
      exists_(exists),
      bytes_(bytes),
      executor_(executor),
      owner_(std::move(owner)),
      done_(std::move(done)) {}

void JournalSpare::PostSlice() {
  executor_.Post([self = shared_from_this()] { self->Slice(); });
}

void JournalSpare::Slice() {
  auto commit_bytes = owner_.lock();
  if (commit_bytes == nullptr) return;
  const uint64_t bytes =
      std::clamp(kCommitsPerSlice * commit_bytes->load(), kLeastSliceBytes, kZeroSliceBytes);
  commit_bytes.reset();  // or Finish would not see an owner that went during the write
  if (const absl::Status status = clears_ ? ClearSlice(bytes) : FillSlice(bytes); !status.ok())
    return Finish(status);
  if (filled_ < bytes_) return PostSlice();
  file_.reset();
  Finish(files_.SyncDirectory(directory_));
}

absl::Status JournalSpare::FillSlice(uint64_t slice_bytes) {
  if (file_ == nullptr) {
    VARVE_ASSIGN_OR_RETURN(file_,
                           files_.Open(path_, exists_ ? OpenMode::kReadWrite : OpenMode::kCreate));
  }
  // The head of a file that exists stays: it says whose it is.
  if (exists_) filled_ = std::max(filled_, kFileHeaderBytes);
  const uint64_t end = std::min(bytes_, filled_ + slice_bytes);
  if (exists_) {
    VARVE_RETURN_IF_ERROR(file_->WriteAt(filled_, std::string(end - filled_, '\0')));
  } else {
    VARVE_RETURN_IF_ERROR(file_->Allocate(end, /*zero_fill=*/true));
  }
  VARVE_RETURN_IF_ERROR(file_->SyncData());
  filled_ = end;
  return absl::OkStatus();
}

absl::Status JournalSpare::ClearSlice(uint64_t slice_bytes) {
  if (file_ == nullptr) {
    VARVE_ASSIGN_OR_RETURN(file_, files_.Open(path_, OpenMode::kReadWrite));
    VARVE_ASSIGN_OR_RETURN(const uint64_t size, file_->Size());
    bytes_ = std::min(bytes_, size);
    filled_ = std::min(bytes_, kFileHeaderBytes);
  }
  const std::string zeros(std::min(bytes_ - filled_, slice_bytes), '\0');
  std::string found = zeros;
  // Nobody needs these bytes, and a write makes the disk replace a bad sector.
  if (!file_->ReadAt(filled_, found.size(), found.data()).ok()) found.clear();
  if (found != zeros) VARVE_RETURN_IF_ERROR(file_->WriteAt(filled_, zeros));
  filled_ += zeros.size();
  // A process that crashed may have left its zeros in the page cache.
  return found != zeros || filled_ == bytes_ ? file_->SyncData() : absl::OkStatus();
}

void JournalSpare::Finish(absl::Status status) {
  if (!status.ok()) {
    file_.reset();
    // What stays is harmless: no checkpoint lists it.
    if (!exists_) files_.RemoveFile(path_).IgnoreError();
  }
  if (const auto owner = owner_.lock()) done_(std::move(status));
}

}  // namespace varve::storage
