#include "server/listeners/http/slow_transfers.h"

#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <iterator>
#include <utility>
#include <vector>

namespace varve::server {

bool HttpTransfer::wants_input() const {
  if (closing) return true;
  if (chunks) return !chunks->ended();
  return input.size() < wanted && (!awaits_head || HeadSize(input) == 0);
}

void HttpTransfer::Write(std::string bytes) {
  bytes.insert(0, output, std::exchange(sent, 0));
  output = std::move(bytes);
}

void HttpTransfer::BeginClosing() {
  ::shutdown(socket.get(), SHUT_WR);
  closing = true;
  for (std::string* buffer : {&input, &pipelined, &output}) std::string().swap(*buffer);
  sent = 0;
  chunks.reset();
  kept.reset();
}

bool HttpTransfer::Advance() {
  while (sent < output.size()) {
    const ssize_t moved = ::send(socket.get(), output.data() + sent, output.size() - sent,
                                 MSG_DONTWAIT | MSG_NOSIGNAL);
    if (moved < 0) return errno == EAGAIN || errno == EINTR;
    sent += static_cast<size_t>(moved);
  }
  std::array<char, 16384> block;
  while (wants_input()) {
    const size_t most =
        chunks || closing ? block.size() : std::min(block.size(), wanted - input.size());
    const ssize_t moved = ::recv(socket.get(), block.data(), most, MSG_DONTWAIT);
    if (moved <= 0) return moved < 0 && (errno == EAGAIN || errno == EINTR);
    if (closing) break;  // A client that sends without end must not hold the thread.
    const std::string_view bytes(block.data(), static_cast<size_t>(moved));
    if (chunks) pipelined = chunks->Decode(bytes, input);
    if (!chunks) input.append(bytes);
  }
  return true;
}

SlowTransfers::SlowTransfers(size_t max_count, size_t max_bytes, MemoryPermit::Counter used)
    : max_count_(max_count),
      max_bytes_(max_bytes),
      used_(std::move(used)),
      wake_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      thread_([this] { Run(); }) {}

bool SlowTransfers::Advance(HttpTransfer& transfer) {
  const bool open = transfer.Advance();
  const size_t bytes = transfer.input.size() + transfer.output.size();
  transfer.memory = MemoryPermit();
  *used_ += bytes;
  transfer.memory = MemoryPermit(used_, nullptr, bytes);
  return open;
}

void SlowTransfers::Finish(std::shared_ptr<HttpTransfer> transfer,
                           std::chrono::milliseconds timeout, Done done) {
  if (!Advance(*transfer)) return;
  if (transfer->complete()) return done();
  Add({std::move(transfer), std::chrono::steady_clock::now() + timeout, std::move(done)});
}

void SlowTransfers::Watch(std::shared_ptr<HttpTransfer> transfer, std::weak_ptr<Done> on_hangup) {
  Add({std::move(transfer), {}, nullptr, std::move(on_hangup)});
}

void SlowTransfers::Add(Entry entry) {
  const std::lock_guard lock(mutex_);
  if (stopped_) return;
  added_.push_back(std::move(entry));
  ::eventfd_write(wake_.get(), 1);
}

void SlowTransfers::Stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(stopped_, true)) return;
  }
  ::eventfd_write(wake_.get(), 1);
  thread_.join();
}

void SlowTransfers::Run() {
  ::pthread_setname_np(::pthread_self(), "http-transfers");
  std::list<Entry> entries;  // The oldest is first.
  while (true) {
    {
      const std::lock_guard lock(mutex_);
      if (stopped_) return;
      entries.splice(entries.end(), added_);
    }
    while (entries.size() > 1 && (entries.size() > max_count_ || used_->load() > max_bytes_))
      entries.pop_front();
    Poll(entries);
  }
}

bool SlowTransfers::Step(Entry& entry, bool has_event) {
  if (!entry.done) {
    if (const auto on_hangup = has_event ? entry.on_hangup.lock() : nullptr) (*on_hangup)();
    return !has_event && !entry.on_hangup.expired();
  }
  const bool open = !has_event || Advance(*entry.transfer);
  if (!has_event || !entry.transfer->complete())
    return open && std::chrono::steady_clock::now() < entry.deadline;
  entry.done();
  return false;
}

void SlowTransfers::Poll(std::list<Entry>& entries) {
  constexpr int kDeadlineCheckMs = 250;
  std::vector<pollfd> sockets = {{wake_.get(), POLLIN, 0}};
  for (const Entry& entry : entries) {
    const HttpTransfer& transfer = *entry.transfer;
    sockets.push_back({transfer.socket.get(), POLLRDHUP, 0});
    if (entry.done)
      sockets.back().events = transfer.sent < transfer.output.size() ? POLLOUT : POLLIN;
  }
  ::poll(sockets.data(), sockets.size(), entries.empty() && wake_.valid() ? -1 : kDeadlineCheckMs);
  eventfd_t count = 0;
  ::eventfd_read(wake_.get(), &count);
  auto entry = entries.begin();
  for (size_t i = 1; i < sockets.size(); ++i) {
    entry = Step(*entry, sockets[i].revents != 0) ? std::next(entry) : entries.erase(entry);
    if (entries.size() > 1 && used_->load() > max_bytes_) return;
  }
}

}  // namespace varve::server
