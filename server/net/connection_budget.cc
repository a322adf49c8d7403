#include "server/net/connection_budget.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <tuple>
#include <utility>

#include "server/net/listening_socket.h"
#include "server/net/remote_address.h"

namespace varve::server {
namespace {

// The pause between two checks of all connections, per connection. It keeps the checks to a small
// share of one processor however fast new connections arrive.
constexpr std::chrono::microseconds kCheckPause{10};

// False once the server has ended its output, or the connection is broken or closed.
bool MayStillAnswer(int socket) {
  tcp_info info{};
  socklen_t size = sizeof(info);
  ::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size);
  return info.tcpi_state == TCP_ESTABLISHED || info.tcpi_state == TCP_CLOSE_WAIT;
}

}  // namespace

void ConnectionBudget::NoteRelaying() {
  const std::lock_guard lock(mutex_);
  limit_ = relayed_limit_;
  for (ListenerReport& listener : listeners_) listener.limit = relayed_limit_;
}

size_t ConnectionBudget::AddListener(std::string name) {
  const std::lock_guard lock(mutex_);
  listeners_.push_back({.name = std::move(name), .limit = limit_});
  return listeners_.size() - 1;
}

void ConnectionBudget::SetFailure(size_t listener, std::string failure) {
  const std::lock_guard lock(mutex_);
  listeners_[listener].failure = std::move(failure);
}

void ConnectionBudget::SetArbiter(Arbiter arbiter) {
  const std::lock_guard lock(mutex_);
  arbiter_ = std::move(arbiter);
}

void ConnectionBudget::EvictForFairness(int newcomer, std::unique_lock<std::mutex>& lock) {
  // A flood of silent connections must displace its own kind, and not clients that work.
  if (!arbiter_ || silent_.size() > limit_ / 16) return;
  const Arbiter arbiter = arbiter_;
  const std::string host = RemoteAddressOf(newcomer).host;
  if (host.empty()) return;
  // The arbiter may name connections that have ended.
  for (size_t tries = 0; tries < 64 && connections_.size() >= limit_; ++tries) {
    lock.unlock();
    const uint64_t inode = arbiter(host);
    lock.lock();
    if (inode == 0) return;
    const auto found = std::ranges::find_if(
        connections_, [inode](const auto& entry) { return entry.second.inode == inode; });
    if (found == connections_.end()) continue;
    const Connection& connection = found->second;
    if (AcceptedSocket{found->first, inode, {}, {}}.Reset())
      ++listeners_[connection.listener].refused;
    silent_.erase(connection.sequence);
    connections_.erase(found);
  }
}

bool ConnectionBudget::Admit(size_t listener, int socket) {
  std::unique_lock lock(mutex_);
  connections_.erase(socket);  // the number is in use again, so its former connection is closed
  if (connections_.size() >= limit_) DropClosed();
  if (connections_.size() >= limit_) EvictForFairness(socket, lock);
  if (connections_.size() >= limit_ && !EvictOldestSilent()) {
    ++listeners_[listener].refused;
    return false;
  }
  ++listeners_[listener].accepted;
  connections_[socket] = {listener, SocketInode(socket), next_sequence_};
  silent_[next_sequence_++] = socket;
  return true;
}

void ConnectionBudget::MakeRoom() {
  const std::lock_guard lock(mutex_);
  if (connections_.size() < limit_) return;
  next_check_ = {};
  DropClosed();
  if (connections_.empty() || connections_.size() < limit_ || silent_.size() > limit_ / 4) return;
  std::vector<std::tuple<bool, uint64_t, int>> ranks;
  ranks.reserve(connections_.size());
  for (const auto& [socket, connection] : connections_)
    ranks.emplace_back(MayStillAnswer(socket), connection.sequence, socket);
  const auto [unfinished, sequence, descriptor] = std::ranges::min(ranks);
  // The owner may close the descriptor at any time. A duplicate keeps referring to one socket.
  const UniqueFd socket(::fcntl(descriptor, F_DUPFD_CLOEXEC, 0));
  if (!socket.valid() && errno != EBADF) return;
  const Connection replaced = connections_.extract(descriptor).mapped();
  silent_.erase(sequence);
  if (SocketInode(socket.get()) != replaced.inode) return;
  ::shutdown(socket.get(), SHUT_RDWR);
  if (unfinished) ++listeners_[replaced.listener].refused;
}

bool ConnectionBudget::EndSilence(int socket) {
  const std::lock_guard lock(mutex_);
  const auto found = connections_.find(socket);
  return found != connections_.end() && silent_.erase(found->second.sequence) > 0;
}

bool ConnectionBudget::EvictOldestSilent() {
  if (silent_.empty()) return false;
  const int socket = silent_.extract(silent_.begin()).mapped();
  ++listeners_[connections_.extract(socket).mapped().listener].refused;
  ::shutdown(socket, SHUT_RDWR);
  return true;
}

void ConnectionBudget::DropClosed() {
  if (std::chrono::steady_clock::now() < next_check_) return;
  std::erase_if(connections_, [this](const auto& entry) {
    const auto& [socket, connection] = entry;
    return !silent_.contains(connection.sequence) && SocketInode(socket) != connection.inode;
  });
  next_check_ =
      std::chrono::steady_clock::now() + kCheckPause * static_cast<int64_t>(connections_.size());
}

std::vector<AcceptedSocket> ConnectionBudget::Sockets() {
  const std::lock_guard lock(mutex_);
  std::vector<AcceptedSocket> sockets;
  sockets.reserve(connections_.size());
  for (const auto& [socket, connection] : connections_)
    sockets.push_back(
        {socket, connection.inode, listeners_[connection.listener].name, connection.accepted_at});
  return sockets;
}

std::vector<ListenerReport> ConnectionBudget::Report(bool count_open) {
  std::unique_lock lock(mutex_);
  if (count_open || connections_.size() >= limit_) DropClosed();
  std::vector<ListenerReport> reports = listeners_;
  if (count_open)
    for (const auto& [socket, connection] : connections_) ++reports[connection.listener].open;
  const bool used_up = connections_.size() >= limit_ && silent_.empty();
  const Arbiter arbiter = arbiter_;
  lock.unlock();
  const bool full = used_up && (!arbiter || arbiter("") == 0);
  for (ListenerReport& report : reports) report.full = full;
  return reports;
}

}  // namespace varve::server
