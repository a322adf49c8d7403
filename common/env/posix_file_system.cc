#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <memory>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/env/file_error.h"
#include "common/env/file_system.h"
#include "common/env/posix_descriptor.h"
#include "common/env/posix_direct_io.h"
#include "common/env/posix_extents.h"

namespace varve {
namespace {

using posix::Descriptor;
using posix::DirectIo;
using posix::OpenDescriptor;
using posix::Retrying;

// A sync that lacked memory must not be repeated either: the state of its bytes is unknown.
absl::Status SyncError(std::string_view call, std::string_view path, int error) {
  const absl::Status status = FileError(call, path, error);
  return IsShortageErrno(error) ? MakeErrorText(Reason::DISK_FAILED, MessageOf(status)) : status;
}

// The kernel, the file system or a sandbox's filter does not offer the call.
bool IsUnsupportedErrno(int error) {
  return error == ENOSYS || error == EOPNOTSUPP || error == EPERM;
}

// Copies consecutive bytes out of a list of pieces.
class PieceReader {
 public:
  explicit PieceReader(std::span<const std::string_view> pieces) : pieces_(pieces) {}
  // The pieces hold at least `out.size()` more bytes.
  void Fill(std::span<char> out) {
    while (!out.empty()) {
      for (; rest_.empty(); pieces_ = pieces_.subspan(1)) rest_ = pieces_.front();
      const size_t bytes = rest_.copy(out.data(), out.size());
      rest_.remove_prefix(bytes);
      out = out.subspan(bytes);
    }
  }

 private:
  std::span<const std::string_view> pieces_;
  std::string_view rest_;
};

// btrfs frees an extent only as a whole, so cutting a file of one large extent would free nothing.
// A failure leaves its cause in errno.
bool AllocateRange(int fd, off_t from, off_t to) {
  constexpr off_t kBtrfsExtentBytes = 256 << 10;
  if (to < 0) {
    errno = EINVAL;
    return false;
  }
  struct statfs info;
  const bool is_btrfs = fstatfs(fd, &info) == 0 && info.f_type == BTRFS_SUPER_MAGIC;
  while (from < to) {
    const off_t bytes = is_btrfs ? std::min(to - from, kBtrfsExtentBytes) : to - from;
    if (Retrying([&] { return fallocate(fd, 0, from, bytes); }) < 0) return false;
    from += bytes;
  }
  return true;
}

class PosixFile final : public File {
 public:
  PosixFile(Descriptor fd, std::string path) : fd_(std::move(fd)), path_(std::move(path)) {}

  absl::Status WriteAt(uint64_t position, std::span<const std::string_view> pieces) override {
    std::array<iovec, kVectors> vectors;
    size_t count = 0;
    for (const std::string_view piece : pieces) {
      if (piece.empty()) continue;
      vectors[count++] = {const_cast<char*>(piece.data()), piece.size()};
      if (count < vectors.size()) continue;
      VARVE_RETURN_IF_ERROR(WriteVectors(fd_, {vectors.data(), count}, &position));
      count = 0;
    }
    return WriteVectors(fd_, {vectors.data(), count}, &position);
  }

  // Whole blocks go to the device directly. The partial ones at both ends go through the page
  // cache, which merges them with their neighbours.
  absl::Status WriteUncached(uint64_t position, std::span<const std::string_view> pieces) override {
    uint64_t end = position;
    for (const std::string_view piece : pieces) end += piece.size();
    const uint64_t block = DirectIo::Alignment();
    const uint64_t whole_from = (position + block - 1) / block * block;
    const uint64_t whole_to = end / block * block;
    if (whole_from >= whole_to) return WriteAt(position, pieces);
    const Descriptor direct = direct_.Open();
    const std::span<char> buffer = direct.ok() ? DirectIo::Buffer() : std::span<char>();
    if (buffer.empty()) return WriteAt(position, pieces);
    PieceReader reader(pieces);
    for (uint64_t at = position; at < end;) {
      const bool whole = at >= whole_from && at < whole_to;
      const uint64_t to = whole             ? std::min(whole_to, at + buffer.size())
                          : at < whole_from ? whole_from
                                            : end;
      iovec vector{buffer.data(), to - at};
      reader.Fill(buffer.first(vector.iov_len));
      absl::Status status = WriteVectors(whole ? direct : fd_, {&vector, 1}, &at);
      // Some file systems accept O_DIRECT and then refuse the write.
      if (whole && absl::IsInvalidArgument(status)) return WriteAt(position, pieces);
      if (!status.ok()) return status;
    }
    return absl::OkStatus();
  }

  absl::StatusOr<size_t> ReadAt(uint64_t position, size_t length, char* out) override {
    if (direct_.ReadIfCold(position, {out, length})) return length;
    size_t done = 0;
    while (done < length) {
      const ssize_t got = Retrying(
          [&] { return pread(fd_.get(), out + done, length - done, Place(position + done)); });
      if (got < 0) return Failed("read");
      if (got == 0) break;
      done += static_cast<size_t>(got);
    }
    return done;
  }

  absl::StatusOr<size_t> ReadUncached(uint64_t position, size_t length, char* out) override {
    if (length == 0) return 0;
    if (auto read = direct_.Read(position, {out, length})) return *std::move(read);
    // The kernel drops only whole pages, and these may be huge.
    constexpr uint64_t kHugePage = 2 << 20;
    posix_fadvise(fd_.get(), Place(position / kHugePage * kHugePage), Place(length + 2 * kHugePage),
                  POSIX_FADV_DONTNEED);
    return ReadAt(position, length, out);
  }

  absl::Status SyncData() override {
    if (Retrying([&] { return fdatasync(fd_.get()); }) < 0) return SyncError("sync", path_, errno);
    return absl::OkStatus();
  }

  absl::Status StartWriteBack(uint64_t position, uint64_t length) override {
    if (length == 0) return absl::OkStatus();  // to the system it would mean "to the end"
    const auto start = [&] {
      return sync_file_range(fd_.get(), Place(position), Place(length), SYNC_FILE_RANGE_WRITE);
    };
    if (Retrying(start) == 0 || IsUnsupportedErrno(errno) || errno == EINVAL || errno == ESPIPE)
      return absl::OkStatus();
    return Failed("start write-back");
  }

  absl::Status Truncate(uint64_t size) override {
    if (Retrying([&] { return ftruncate(fd_.get(), Place(size)); }) < 0) return Failed("truncate");
    return absl::OkStatus();
  }

  absl::Status Allocate(uint64_t size, bool zero_fill) override {
    struct stat info;
    if (fstat(fd_.get(), &info) < 0) return Failed("stat");
    const auto before = static_cast<uint64_t>(info.st_size);
    if (before == 0) posix::DisableCopyOnWrite(fd_);
    if (size == before) posix::Unshare(fd_, size);
    // xfs wants free space for the whole range, even for blocks that the file already has. So the
    // range begins at the file's end, unless the file has holes.
    const uint64_t from = static_cast<uint64_t>(info.st_blocks) * 512 >= before ? before : 0;
    bool written = false;
    absl::Status result;
    if (!AllocateRange(fd_.get(), Place(from), Place(size))) {
      if (!IsUnsupportedErrno(errno)) {
        result = Failed("allocate");
      } else {
        result = WriteZeros(before, size);  // the only way to reserve room here
        written = true;
      }
    }
    if (result.ok() && zero_fill && !written) result = WriteZeros(before, size);
    // A failed attempt may have grown the file by a part.
    if (!result.ok()) (void)Truncate(before);
    return result;
  }

  absl::StatusOr<uint64_t> Size() override {
    struct stat info;
    if (fstat(fd_.get(), &info) < 0) return Failed("stat");
    return static_cast<uint64_t>(info.st_size);
  }

  absl::StatusOr<uint64_t> AllocatedBytes() override {
    struct stat info;
    if (fstat(fd_.get(), &info) < 0) return Failed("stat");
    const auto bytes = static_cast<uint64_t>(std::min<int64_t>(info.st_size, info.st_blocks * 512));
    return bytes - std::min(bytes, posix::SharedOrCompressedBytes(fd_));
  }

 private:
  static constexpr size_t kVectors = 64;
  static_assert(kVectors <= IOV_MAX);
  static constexpr std::array<char, 64 << 10> kZeros{};

  // Positions beyond off_t come out negative, which the system refuses with EINVAL.
  static off_t Place(uint64_t position) { return static_cast<off_t>(position); }

  [[nodiscard]] absl::Status Failed(std::string_view call) const {
    return FileError(call, path_, errno);
  }

  // Writes all of `vectors`, which it consumes, and moves `position` behind them.
  absl::Status WriteVectors(const Descriptor& fd, std::span<iovec> vectors, uint64_t* position) {
    while (!vectors.empty()) {
      const ssize_t done = Retrying([&] {
        return pwritev(fd.get(), vectors.data(), static_cast<int>(vectors.size()),
                       Place(*position));
      });
      if (done < 0) return Failed("write");
      if (done == 0) return FileError("write", path_, EIO);  // it would never end
      *position += static_cast<uint64_t>(done);
      auto left = static_cast<size_t>(done);
      while (!vectors.empty() && left >= vectors.front().iov_len) {
        left -= vectors.front().iov_len;
        vectors = vectors.subspan(1);
      }
      if (left == 0) continue;
      vectors.front().iov_base = static_cast<char*>(vectors.front().iov_base) + left;
      vectors.front().iov_len -= left;
    }
    return absl::OkStatus();
  }

  absl::Status WriteZeros(uint64_t from, uint64_t to) {
    while (from < to) {
      std::array<iovec, kVectors> vectors;
      size_t count = 0;
      for (uint64_t at = from; at < to && count < kVectors; ++count) {
        const size_t length = std::min<uint64_t>(kZeros.size(), to - at);
        vectors[count] = {const_cast<char*>(kZeros.data()), length};
        at += length;
      }
      VARVE_RETURN_IF_ERROR(WriteVectors(fd_, {vectors.data(), count}, &from));
    }
    return absl::OkStatus();
  }

  const Descriptor fd_;
  const std::string path_;
  DirectIo direct_{fd_, path_};
};

// An open file description lock: unlike a classic POSIX lock it also keeps this process out, and it
// survives the closing of other descriptors of the file.
class PosixLock final : public FileLock {
 public:
  explicit PosixLock(Descriptor fd) : fd_(std::move(fd)) {}

 private:
  const Descriptor fd_;
};

DirectoryEntry MakeEntry(std::string name, const struct stat& info) {
  const bool is_directory = S_ISDIR(info.st_mode);
  return {std::move(name), is_directory, is_directory ? 0 : static_cast<uint64_t>(info.st_size)};
}

class PosixFileSystem final : public FileSystem {
 public:
  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) override {
    const int flags = mode == OpenMode::kRead        ? O_RDONLY
                      : mode == OpenMode::kReadWrite ? O_RDWR
                                                     : O_RDWR | O_CREAT | O_EXCL;
    Descriptor fd = OpenDescriptor(path, flags);
    if (!fd.ok()) return FileError("open", path, errno);
    struct stat info;
    if (fstat(fd.get(), &info) < 0) return FileError("stat", path, errno);
    if (S_ISDIR(info.st_mode)) return FileError("open", path, EISDIR);
    return std::make_unique<PosixFile>(std::move(fd), path);
  }

  absl::Status CreateDirectory(const std::string& path) override {
    if (mkdir(path.c_str(), 0700) == 0) return absl::OkStatus();
    const int error = errno;
    struct stat info;
    if (error == EEXIST && stat(path.c_str(), &info) == 0 && S_ISDIR(info.st_mode)) {
      return absl::OkStatus();
    }
    return FileError("create directory", path, error);
  }

  absl::StatusOr<std::vector<std::string>> ListNames(const std::string& path) override {
    DIR* const directory = opendir(path.c_str());
    if (directory == nullptr) return FileError("list", path, errno);
    std::vector<std::string> names;
    while (true) {
      errno = 0;
      const dirent* const at = readdir(directory);
      if (at == nullptr) break;
      const std::string_view name = at->d_name;
      if (name != "." && name != "..") names.emplace_back(name);
    }
    const int error = errno;
    closedir(directory);
    if (error != 0) return FileError("list", path, error);
    return names;
  }

  absl::StatusOr<std::vector<DirectoryEntry>> List(const std::string& path) override {
    VARVE_ASSIGN_OR_RETURN(std::vector<std::string> names, ListNames(path));
    std::sort(names.begin(), names.end());
    std::vector<DirectoryEntry> entries;
    for (std::string& name : names) {
      const std::string file = JoinPath(path, name);
      struct stat info;
      if (stat(file.c_str(), &info) == 0) {
        entries.push_back(MakeEntry(std::move(name), info));
      } else if (errno != ENOENT) {  // ENOENT: removed since it was listed
        return FileError("list", path, errno);
      }
    }
    return entries;
  }

  absl::StatusOr<DirectoryEntry> Stat(const std::string& path) override {
    struct stat info;
    if (stat(path.c_str(), &info) < 0) return FileError("stat", path, errno);
    return MakeEntry(path.substr(path.rfind('/') + 1), info);
  }

  absl::Status Rename(const std::string& from, const std::string& to) override {
    if (rename(from.c_str(), to.c_str()) == 0) return absl::OkStatus();
    return FileError("rename", StrCat(from, "\" to \"", to), errno);
  }

  absl::Status RemoveFile(const std::string& path) override {
    if (unlink(path.c_str()) == 0) return absl::OkStatus();
    return FileError("remove", path, errno);
  }

  absl::Status RemoveDirectory(const std::string& path) override {
    if (rmdir(path.c_str()) == 0) return absl::OkStatus();
    return FileError("remove directory", path, errno);
  }

  absl::Status SyncDirectory(const std::string& path) override {
    const Descriptor fd = OpenDescriptor(path, O_RDONLY | O_DIRECTORY);
    if (!fd.ok()) return FileError("open directory", path, errno);
    if (Retrying([&] { return fsync(fd.get()); }) < 0)
      return SyncError("sync directory", path, errno);
    return absl::OkStatus();
  }

  absl::StatusOr<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    Descriptor fd = OpenDescriptor(path, O_RDWR | O_CREAT);
    if (!fd.ok()) return FileError("open lock", path, errno);
    struct flock whole = {};
    whole.l_type = F_WRLCK;
    whole.l_whence = SEEK_SET;
    if (fcntl(fd.get(), F_OFD_SETLK, &whole) == 0) {
      return std::make_unique<PosixLock>(std::move(fd));
    }
    if (errno != EAGAIN && errno != EACCES) return FileError("lock", path, errno);
    return MakeError(Reason::DIRECTORY_IN_USE, "lock \"", path,
                     "\": another process, or this one, holds it");
  }

  absl::StatusOr<SpaceInfo> Space(const std::string& path) override {
    struct statvfs info;
    if (Retrying([&] { return statvfs(path.c_str(), &info); }) < 0)
      return FileError("statvfs", path, errno);
    return SpaceInfo{uint64_t{info.f_blocks} * info.f_frsize,
                     uint64_t{info.f_bavail} * info.f_frsize};
  }
};

}  // namespace

FileSystem& RealFileSystem() {
  static PosixFileSystem* const files = new PosixFileSystem();  // outlives every thread
  return *files;
}

}  // namespace varve
