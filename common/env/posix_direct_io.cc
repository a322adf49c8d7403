#include "common/env/posix_direct_io.h"
#include "common/env/file_error.h"

#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statfs.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <vector>

namespace varve::posix {
namespace {

std::atomic<bool> caches_all_reads = false;

}  // namespace

uint64_t BlocksReadByThisThread() {
  rusage usage{};
  getrusage(RUSAGE_THREAD, &usage);
  return static_cast<uint64_t>(usage.ru_inblock);
}

void DirectIo::CacheAllReads(bool cache) { caches_all_reads.store(cache); }

uint64_t DirectIo::Alignment() {
  static const auto kBytes = static_cast<uint64_t>(std::max(sysconf(_SC_PAGESIZE), 4096L));
  return kBytes;
}

std::span<char> DirectIo::Buffer() {
  constexpr size_t kBytes = 2 << 20;
  thread_local std::unique_ptr<char, decltype(&std::free)> buffer(nullptr, &std::free);
  if (buffer == nullptr) {
    buffer.reset(static_cast<char*>(std::aligned_alloc(kBytes, kBytes)));
    if (buffer == nullptr) return {};
    madvise(buffer.get(), kBytes, MADV_HUGEPAGE);
  }
  return {buffer.get(), kBytes};
}

// tmpfs accepts O_DIRECT, but it has no device, so the aligned copy would gain nothing.
bool DirectIo::Supported() {
  std::call_once(examined_, [this] {
    struct statfs system {};
    supported_ = (fcntl(file_.get(), F_GETFL) & O_ACCMODE) == O_RDWR &&
                 fstatfs(file_.get(), &system) == 0 && system.f_type != TMPFS_MAGIC;
  });
  return supported_;
}

Descriptor DirectIo::Open() { return Supported() ? Reopen(O_RDWR) : Descriptor(-1); }

Descriptor DirectIo::Reopen(int access) const {
  Descriptor direct = OpenDescriptor(path_, access | O_DIRECT);
  struct stat mine {};
  struct stat opened {};
  if (!direct.ok() || fstat(file_.get(), &mine) < 0 || fstat(direct.get(), &opened) < 0 ||
      mine.st_dev != opened.st_dev || mine.st_ino != opened.st_ino) {
    return Descriptor(-1);
  }
  return direct;
}

// The mapping is never touched, so it reads nothing.
bool DirectIo::MostlyCached(uint64_t from, uint64_t to) const {
  void* mapped =
      mmap(nullptr, to - from, PROT_NONE, MAP_SHARED, file_.get(), static_cast<off_t>(from));
  if (mapped == MAP_FAILED) return true;
  std::vector<unsigned char> pages((to - from + Alignment() - 1) / Alignment());
  const bool known = mincore(mapped, to - from, pages.data()) == 0;
  munmap(mapped, to - from);
  const auto cached = std::ranges::count_if(pages, [](unsigned char page) { return page & 1U; });
  return !known || 2 * static_cast<size_t>(cached) >= pages.size();
}

void DirectIo::AllowReadAhead(bool allow) {
  if (reads_ahead_.exchange(allow) != allow)
    posix_fadvise(file_.get(), 0, 0, allow ? POSIX_FADV_NORMAL : POSIX_FADV_RANDOM);
}

bool DirectIo::ReadIfCold(uint64_t position, std::span<char> out) {
  const uint64_t block = Alignment();
  if (caches_all_reads.load() || out.size() <= block || !Supported()) return false;
  const uint64_t end = position + out.size();
  // A reader may return to a part of its last read that it could not use.
  const bool first_reader = out.size() >= kSmallestRead && end + out.size() >= read_through_.load();
  // Otherwise this reader's look at the next header would bring its next bytes into the cache.
  AllowReadAhead(!first_reader);
  if (!first_reader) return false;
  read_through_.store(end);
  if (MostlyCached(position / block * block, end)) return false;
  const Descriptor direct = Open();
  const std::span<char> buffer = direct.ok() ? Buffer() : std::span<char>();
  if (buffer.empty()) return false;
  while (!out.empty()) {
    const size_t skipped = position % block;
    const size_t wanted = std::min(skipped + out.size(), buffer.size());
    const ssize_t got = Retrying([&] {
      return pread(direct.get(), buffer.data(), (wanted + block - 1) / block * block,
                   static_cast<off_t>(position - skipped));
    });
    if (got < static_cast<ssize_t>(wanted)) return false;
    std::ranges::copy(buffer.subspan(skipped, wanted - skipped), out.begin());
    out = out.subspan(wanted - skipped);
    position += wanted - skipped;
  }
  return true;
}

// It does not use Buffer, whose huge page an idle broker would keep for its scrubber.
std::optional<absl::StatusOr<size_t>> DirectIo::Read(uint64_t position, std::span<char> out) const {
  const Descriptor direct = Reopen(O_RDONLY);
  if (!direct.ok()) return std::nullopt;
  const uint64_t block = Alignment();
  const size_t skipped = position % block;
  const size_t wanted = (skipped + out.size() + block - 1) / block * block;
  const std::unique_ptr<char, decltype(&std::free)> buffer(
      static_cast<char*>(std::aligned_alloc(block, wanted)), &std::free);
  if (buffer == nullptr) return std::nullopt;
  size_t done = 0;
  while (done < wanted && done % block == 0) {
    const ssize_t got = Retrying([&] {
      return pread(direct.get(), buffer.get() + done, wanted - done,
                   static_cast<off_t>(position - skipped + done));
    });
    // Some file systems accept O_DIRECT and then refuse the read.
    if (got < 0 && errno == EINVAL) return std::nullopt;
    if (got < 0) return absl::StatusOr<size_t>(FileError("read", path_, errno));
    if (got == 0) break;
    done += static_cast<size_t>(got);
  }
  const size_t count = std::min(out.size(), done - std::min(done, skipped));
  std::copy_n(buffer.get() + skipped, count, out.begin());
  return absl::StatusOr<size_t>(count);
}

}  // namespace varve::posix
