#include "server/process/connection_arbiter.h"

#include <algorithm>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "common/base/host_port.h"
#include "server/api/access.h"

namespace varve::server {
namespace {

class ConnectionArbiter {
 public:
  ConnectionArbiter(size_t limit, std::weak_ptr<ConnectionRegistry> registry)
      : limit_(limit), registry_(std::move(registry)) {}

  uint64_t Choose(const std::string& host) {
    const std::lock_guard lock(mutex_);
    if (RealClock().Now() >= next_count_) Count();
    Ids* ids = unidentified_.size() > limit_ / 16 ? &unidentified_ : LargestTenant(host);
    if (ids == nullptr) return 0;
    const uint64_t id = ids->back();
    if (!host.empty()) ids->pop_back();
    return id;
  }

 private:
  using Ids = std::vector<uint64_t>;  // The last one gives way first.
  // For each connection. It keeps the counting to a small share of one processor.
  static constexpr Nanos kCountPause = kMillisecond / 25;

  Ids* LargestTenant(const std::string& host) {
    const auto own = tenants_.find(":" + host);
    size_t most = std::max(limit_ / 8, 1 + (own == tenants_.end() ? 0 : own->second.size()));
    Ids* largest = nullptr;
    for (auto& [name, ids] : tenants_) {
      if (ids.size() <= most) continue;
      most = ids.size();
      largest = &ids;
    }
    return largest;
  }

  // A tenant loses its newest connection, so that its own reconnects spare its established ones.
  // Unidentified connections lose their oldest, so that a new client has time to log in.
  void Count() {
    tenants_.clear();
    unidentified_.clear();
    const auto registry = registry_.lock();
    if (registry == nullptr) return;
    std::vector<ConnectionInfo> connections = registry->List();
    std::ranges::sort(connections, std::ranges::greater(), &ConnectionInfo::age);
    for (const ConnectionInfo& connection : connections) {
      const SocketInfo& socket = connection.socket;
      if (socket.listener == "http") continue;  // It has a budget of its own.
      if (connection.user.empty()) {
        unidentified_.push_back(socket.id);
      } else if (connection.user != kAnonymousUser) {
        tenants_[connection.user].push_back(socket.id);
      } else if (const auto address = ParseHostPort(socket.address); address.ok()) {
        tenants_[":" + address->host].push_back(socket.id);
      }
    }
    std::ranges::reverse(unidentified_);
    std::erase_if(tenants_, [this](const auto& entry) { return entry.second.size() < limit_ / 8; });
    next_count_ = RealClock().Now() + kCountPause * std::ssize(connections);
  }

  const size_t limit_;
  const std::weak_ptr<ConnectionRegistry> registry_;
  std::mutex mutex_;  // Guards the members below.
  MonoTime next_count_;
  Ids unidentified_;
  std::map<std::string, Ids> tenants_;  // Only the large ones.
};

}  // namespace

void ShareConnectionsFairly(ConnectionBudget& budget, ConnectionRegistry& registry) {
  auto arbiter = std::make_shared<ConnectionArbiter>(budget.limit(), registry.weak_from_this());
  budget.SetArbiter([arbiter](const std::string& host) { return arbiter->Choose(host); });
}

}  // namespace varve::server
