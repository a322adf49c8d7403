// AcceptedClientSockets: shows the connection registry the sockets of all client listeners.
#ifndef VARVE_SERVER_PROCESS_ACCEPTED_CLIENT_SOCKETS_H_
#define VARVE_SERVER_PROCESS_ACCEPTED_CLIENT_SOCKETS_H_

#include <array>
#include <memory>
#include <vector>

#include "server/api/connection_registry.h"
#include "server/process/descriptor_budget.h"

namespace varve::server {

// A connection's id is the inode of its socket, so an id from before a restart of the broker does
// not name another connection. Thread-safe.
class AcceptedClientSockets final : public ClientSockets {
 public:
  explicit AcceptedClientSockets(const ConnectionBudgets& budgets)
      : budgets_{budgets.clients, budgets.http} {}

  std::vector<SocketInfo> List() override {
    std::vector<SocketInfo> sockets;
    for (const auto& budget : budgets_)
      for (const AcceptedSocket& socket : budget->Sockets())
        if (const auto traffic = socket.ReadTraffic())
          sockets.push_back({socket.inode, socket.listener, traffic->address, socket.accepted_at,
                             traffic->received_bytes, traffic->sent_bytes,
                             traffic->received_packets, traffic->sent_packets,
                             traffic->unsent_bytes});
    return sockets;
  }

  bool Reset(uint64_t id) override {
    for (const auto& budget : budgets_)
      for (const AcceptedSocket& socket : budget->Sockets())
        if (socket.inode == id) return socket.Reset();
    return false;
  }

 private:
  const std::array<std::shared_ptr<ConnectionBudget>, 2> budgets_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_ACCEPTED_CLIENT_SOCKETS_H_
