#include "server/queues/service/client_registry.h"

#include <algorithm>

namespace varve::server::queueing {

void ClientRegistry::Add(const std::shared_ptr<ClientConnection>& connection) {
  const uint64_t id = backend_.NewId();
  connection->Register(id, [this, id] { Close(id, nullptr); });
  clients_.emplace(id, Client{connection});
  connection->CheckVirtualHost();
}

void ClientRegistry::Add(uint64_t number, const std::shared_ptr<ClientChannel>& channel) {
  const auto client = clients_.find(channel->scope()->connection->id());
  if (client == clients_.end() || client->second.closing) return Close(number, channel, nullptr);
  client->second.channels.emplace(number, channel);
}

void ClientRegistry::Close(uint64_t number, const std::shared_ptr<ClientChannel>& channel,
                           QueueDone done) {
  channel->Close([this, number, id = channel->scope()->connection->id(),
                  done = std::move(done)](absl::Status status) mutable {
    if (const auto client = clients_.find(id); client != clients_.end())
      client->second.channels.erase(number);
    if (done) done(std::move(status));
  });
}

void ClientRegistry::Close(uint64_t connection, QueueDone done) {
  const auto found = clients_.find(connection);
  if (found == clients_.end()) return done ? done(absl::OkStatus()) : void();
  Client& client = found->second;
  if (done) client.when_closed.push_back(std::move(done));
  if (std::exchange(client.closing, true)) return;
  const Join join([this, connection](const absl::Status&) { DeleteExclusiveQueues(connection); });
  const auto channels = client.channels;
  for (const auto& [number, channel] : channels) Close(number, channel, join.Add());
  join.Seal();
}

void ClientRegistry::DeleteExclusiveQueues(uint64_t connection) {
  const auto partitions = clients_.at(connection).connection->exclusive_partitions();
  const Join join([this, connection](const absl::Status& status) {
    auto closed = clients_.extract(connection);
    closed.mapped().connection->Silence();
    for (QueueDone& done : closed.mapped().when_closed) done(status);
  });
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition) {
    if (!partitions.test(partition)) continue;
    pb::QueueCommand command;
    command.set_connection(connection);
    command.mutable_close_connection();
    backend_.session(partition).Submit(std::move(command), IgnoringReply(join.Add()));
  }
  join.Seal();
}

void ClientRegistry::OnSessionEnded(uint32_t partition, const absl::Status& why) {
  for (auto& [id, client] : clients_) {
    client.connection->lease()->OnSessionEnded(partition);
    if (client.connection->exclusive_partitions().test(partition) ||
        std::ranges::any_of(client.channels, [partition](const auto& channel) {
          return channel.second->DependsOn(partition);
        }))
      client.connection->Lose(why);
  }
}

void ClientRegistry::LoseAll(const absl::Status& why) {
  for (auto& [id, client] : clients_) client.connection->Lose(why);
}

void ClientRegistry::Reauthorize() {
  for (auto& [id, client] : clients_) {
    client.connection->CheckVirtualHost();
    for (auto& [number, channel] : client.channels) channel->consumers().Reauthorize();
  }
}

}  // namespace varve::server::queueing
