// ClientRegistry: the open connections and channels of one shard.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CLIENT_REGISTRY_H_
#define VARVE_SERVER_QUEUES_SERVICE_CLIENT_REGISTRY_H_

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/queues/service/client_channel.h"

namespace varve::server::queueing {

// Keeps each connection and channel until it has closed. Confined to its shard.
class ClientRegistry {
 public:
  explicit ClientRegistry(QueueBackend& backend) : backend_(backend) {}

  void Add(const std::shared_ptr<ClientConnection>& connection);
  // `number` is unique within the connection. A closing connection closes the channel at once.
  void Add(uint64_t number, const std::shared_ptr<ClientChannel>& channel);
  // `done` may be null.
  void Close(uint64_t number, const std::shared_ptr<ClientChannel>& channel, QueueDone done);
  void Close(uint64_t connection, QueueDone done);

  // Disconnects the clients that had consumers, deliveries or exclusive queues in the partition.
  void OnSessionEnded(uint32_t partition, const absl::Status& why);
  void LoseAll(const absl::Status& why);
  void Reauthorize();

  void ForEachChannel(absl::FunctionRef<void(uint64_t number, ClientChannel&)> visit) const {
    for (const auto& [id, client] : clients_)
      for (const auto& [number, channel] : client.channels) visit(number, *channel);
  }
  [[nodiscard]] bool empty() const { return clients_.empty(); }
  QueueBackend& backend() { return backend_; }

 private:
  struct Client {
    std::shared_ptr<ClientConnection> connection;
    std::map<uint64_t, std::shared_ptr<ClientChannel>> channels = {};
    bool closing = false;
    std::vector<QueueDone> when_closed = {};
  };
  void DeleteExclusiveQueues(uint64_t connection);

  QueueBackend& backend_;
  std::map<uint64_t, Client> clients_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CLIENT_REGISTRY_H_
