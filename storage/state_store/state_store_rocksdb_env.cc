#include "storage/state_store/state_store_rocksdb_env.h"

#include <rocksdb/file_system.h>

#include <algorithm>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "common/env/file_error.h"

namespace varve::storage {
namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

// A part of a failed append may be in the file, so the append cannot be repeated. After a retryable
// error RocksDB discards the file and writes a new one.
class RetryableWritableFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* debug) override {
    return Marked(target()->Append(data, options, debug));
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& info, IODebugContext* debug) override {
    return Marked(target()->Append(data, options, info, debug));
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
    return Marked(target()->Sync(options, debug));
  }

 private:
  static IOStatus Marked(IOStatus status) {
    if (IsRocksDbShortage(status)) status.SetRetryable(true);
    return status;
  }
};

// A table that cannot be read twice in a row counts as damaged, so that the store is rebuilt.
class RereadTableFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  using FSRandomAccessFileOwnerWrapper::FSRandomAccessFileOwnerWrapper;

  IOStatus Read(uint64_t offset, size_t length, const IOOptions& options, rocksdb::Slice* result,
                char* scratch, IODebugContext* debug) const override {
    IOStatus status = target()->Read(offset, length, options, result, scratch, debug);
    if (status.IsIOError())
      status = target()->Read(offset, length, options, result, scratch, debug);
    if (!status.IsIOError() || IsRocksDbShortage(status)) return status;
    return IOStatus::Corruption(status.ToString());
  }
};

class WaitingRocksDbFiles final : public rocksdb::FileSystemWrapper {
  template <class Call>
  IOStatus WaitOut(Call call) {
    return waiter_.Repeat(call, IsRocksDbShortage);
  }

 public:
  explicit WaitingRocksDbFiles(ShortageWaiter& waiter)
      : FileSystemWrapper(rocksdb::FileSystem::Default()), waiter_(waiter) {}
  [[nodiscard]] const char* Name() const override { return "WaitingRocksDbFiles"; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file,
                             IODebugContext* debug) override {
    return WaitOut([&] { return target()->NewSequentialFile(path, options, file, debug); });
  }
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext* debug) override {
    IOStatus status =
        WaitOut([&] { return target()->NewRandomAccessFile(path, options, file, debug); });
    if (status.ok()) *file = std::make_unique<RereadTableFile>(std::move(*file));
    return status;
  }
  IOStatus NewWritableFile(const std::string& path, const FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext* debug) override {
    IOStatus status =
        WaitOut([&] { return target()->NewWritableFile(path, options, file, debug); });
    if (status.ok()) *file = std::make_unique<RetryableWritableFile>(std::move(*file));
    return status;
  }
  IOStatus NewDirectory(const std::string& path, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory,
                        IODebugContext* debug) override {
    return WaitOut([&] { return target()->NewDirectory(path, options, directory, debug); });
  }
  IOStatus GetChildren(const std::string& path, const IOOptions& options,
                       std::vector<std::string>* names, IODebugContext* debug) override {
    return WaitOut([&] { return target()->GetChildren(path, options, names, debug); });
  }
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions& options,
                      IODebugContext* debug) override {
    return WaitOut([&] { return target()->RenameFile(from, to, options, debug); });
  }
  IOStatus LockFile(const std::string& path, const IOOptions& options, rocksdb::FileLock** lock,
                    IODebugContext* debug) override {
    return WaitOut([&] { return target()->LockFile(path, options, lock, debug); });
  }

 private:
  ShortageWaiter& waiter_;
};

}  // namespace

bool IsRocksDbShortage(const rocksdb::Status& status) {
  if (!status.IsIOError()) return false;
  const std::string text = status.ToString();
  return std::any_of(kShortageErrnos.begin(), kShortageErrnos.end(), [&](int error) {
    // check-allow(error-text): RocksDB keeps no errno, but its text ends with that errno's message
    return text.ends_with(std::generic_category().message(error));
  });
}

std::unique_ptr<rocksdb::Env> NewWaitingRocksDbEnv(ShortageWaiter& waiter) {
  return rocksdb::NewCompositeEnv(std::make_shared<WaitingRocksDbFiles>(waiter));
}

}  // namespace varve::storage
