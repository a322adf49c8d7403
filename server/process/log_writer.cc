#include "server/process/log_writer.h"

#include <pthread.h>

#include <utility>

namespace varve::server {
namespace {

// An output that stalls again and again costs its callers one wait in this many.
constexpr int kLogWaitPause = 10;

}  // namespace

LogWriter::LogWriter(LogWriterOptions options)
    : options_(std::move(options)), thread_([this] { Run(); }) {}

LogWriter::~LogWriter() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  has_lines_.notify_one();
  thread_.join();
}

void LogWriter::Write(std::string line, bool audit) {
  std::unique_lock lock(mutex_);
  const size_t limit = audit ? options_.max_bytes_with_audit : options_.max_bytes;
  if (!lines_.empty() && bytes_ + line.size() > limit)
    return CountDrop(audit, lines_.back().gap_after);
  bytes_ += line.size();
  lines_.push_back({std::move(line), audit, {}});
  const uint64_t number = ++accepted_;
  has_lines_.notify_one();
  const auto now = std::chrono::steady_clock::now();
  if (behind_ || now < wait_again_at_) return;
  if (progressed_.wait_for(lock, options_.patience, [&] { return finished_ >= number; })) return;
  behind_ = true;
  wait_again_at_ = now + kLogWaitPause * options_.patience;
}

bool LogWriter::Flush(std::chrono::milliseconds limit) {
  std::unique_lock lock(mutex_);
  const uint64_t number = accepted_;
  return progressed_.wait_for(lock, limit, [&] { return finished_ >= number; });
}

uint64_t LogWriter::dropped() const {
  const std::lock_guard lock(mutex_);
  return dropped_;
}

void LogWriter::CountDrop(bool audit, DroppedLines& gap) {
  ++dropped_;
  ++gap.all;
  if (audit) ++gap.audit;
}

void LogWriter::Run() {
  ::pthread_setname_np(::pthread_self(), "log");
  DroppedLines gap;  // not yet reported
  std::unique_lock lock(mutex_);
  while (true) {
    has_lines_.wait(lock, [this] { return stopping_ || !lines_.empty(); });
    if (lines_.empty()) return;
    Line& line = lines_.front();  // Appending to a deque moves no element.
    lock.unlock();
    const bool written = options_.output(line.text);
    lock.lock();
    if (!written) CountDrop(line.audit, gap);
    gap.all += line.gap_after.all;
    gap.audit += line.gap_after.audit;
    bytes_ -= line.text.size();
    lines_.pop_front();
    if (written && gap.all > 0) {
      lock.unlock();
      if (options_.output(options_.describe_gap(gap))) gap = {};
      lock.lock();
    }
    ++finished_;
    if (lines_.empty()) behind_ = false;
    progressed_.notify_all();
  }
}

}  // namespace varve::server
