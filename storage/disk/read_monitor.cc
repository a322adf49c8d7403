#include "storage/disk/read_monitor.h"

#include <utility>

#include "common/base/error.h"

namespace varve::storage {
namespace {

constexpr EventKind kDiskReadFailed{"disk_read_failed", EventLevel::kError,
                                    "a data file could not be opened or read",
                                    EventAudience::kOperators};
constexpr Nanos kReadFailureEventInterval = 60 * kSecond;

template <class T>
absl::StatusOr<T> MarkedAsRead(absl::StatusOr<T> result) {
  if (ReasonOf(result.status()) != Reason::DISK_FAILED) return result;
  return WithFact(result.status(), Fact::kReadFailed);
}

class DeviceFile final : public ForwardingFile {
 public:
  using ForwardingFile::ForwardingFile;
  absl::StatusOr<size_t> ReadAt(uint64_t position, size_t length, char* out) override {
    return MarkedAsRead(ReadUncached(position, length, out));
  }
};

class DeviceFileSystem final : public ForwardingFileSystem {
 public:
  using ForwardingFileSystem::ForwardingFileSystem;
  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) override {
    VARVE_ASSIGN_OR_RETURN(auto file, ForwardingFileSystem::Open(path, mode));
    return std::make_unique<DeviceFile>(std::move(file));
  }
};

}  // namespace

bool ReadMonitor::IsFailure(const absl::Status& status) const {
  if (status.ok() || absl::IsNotFound(status)) return false;
  const Reason reason = ReasonOf(status);
  return recovered_ ? reason != Reason::OVERLOADED && reason != Reason::NO_SPACE
                    : reason == Reason::DISK_FAILED;
}

template <class Call>
auto ReadMonitor::Run(DiskWatch& watch, Call call) {
  const DiskWatch::Scope watched(&watch);
  auto first = call();
  if (!IsFailure(first.status())) return first;
  auto second = call();
  NoteFailure(first.status(), second.ok());
  if (IsFailure(second.status()))
    second = MakeErrorText(Reason::DISK_FAILED, MessageOf(second.status()));
  return MarkedAsRead(std::move(second));
}

class ReadMonitor::MonitoredFile final : public ForwardingFile {
 public:
  MonitoredFile(std::unique_ptr<File> base, std::shared_ptr<ReadMonitor> monitor)
      : ForwardingFile(std::move(base)), monitor_(std::move(monitor)) {}

  absl::StatusOr<size_t> ReadAt(uint64_t position, size_t length, char* out) override {
    return monitor_->Run(*monitor_->watch_,
                         [&] { return ForwardingFile::ReadAt(position, length, out); });
  }
  absl::StatusOr<size_t> ReadUncached(uint64_t position, size_t length, char* out) override {
    return monitor_->Run(*monitor_->uncached_watch_,
                         [&] { return ForwardingFile::ReadUncached(position, length, out); });
  }

 private:
  const std::shared_ptr<ReadMonitor> monitor_;
};

ReadMonitor::ReadMonitor(FileSystem& base, const Clock& clock, std::shared_ptr<DiskWatch> watch,
                         std::shared_ptr<DiskWatch> uncached_watch, EventSink& events, NodeId node)
    : ForwardingFileSystem(base),
      clock_(clock),
      watch_(std::move(watch)),
      uncached_watch_(std::move(uncached_watch)),
      node_(node),
      events_(&events) {
  uncached_watch_->AddListener(
      [disk = watch_, begun = std::optional<MonoTime>()](const DiskEvent& event) mutable {
        if (event.kind == DiskEvent::Kind::kSlow && !begun) begun = disk->Begin();
        if (event.kind == DiskEvent::Kind::kOk && begun)
          disk->End(*std::exchange(begun, std::nullopt));
      });
}

absl::StatusOr<std::unique_ptr<File>> ReadMonitor::Open(const std::string& path, OpenMode mode) {
  const auto open_file = [&] { return ForwardingFileSystem::Open(path, mode); };
  VARVE_ASSIGN_OR_RETURN(auto file,
                         mode == OpenMode::kCreate ? open_file() : Run(*watch_, open_file));
  return std::make_unique<MonitoredFile>(std::move(file), shared_from_this());
}

void ReadMonitor::NoteFailure(const absl::Status& why, bool passed) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  failures_ = {failures_.count + 1, now};
  if (last_event_ && now - *last_event_ < kReadFailureEventInterval) return;
  last_event_ = now;
  events_->Emit(Event(kDiskReadFailed, std::string(MessageOf(why)))
                    .Broker(node_)
                    .Field("second_attempt", passed ? "succeeded" : "failed")
                    .Field("failed_reads", failures_.count));
}

ReadMonitor::Failures ReadMonitor::failures() const {
  const std::lock_guard lock(mutex_);
  return failures_;
}

void ReadMonitor::Detach() {
  uncached_watch_->Detach();
  const std::lock_guard lock(mutex_);
  events_ = &NoEvents();
}

std::unique_ptr<FileSystem> ReadingTheDevice(FileSystem& base) {
  return std::make_unique<DeviceFileSystem>(base);
}

}  // namespace varve::storage
