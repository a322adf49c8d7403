#include "server/api/connection_registry.h"

#include <algorithm>
#include <set>

#include "common/base/limits.h"
#include "common/base/text.h"

namespace varve::server {

void ConnectionRegistry::Attach(NodeId node, std::unique_ptr<ClientSockets> sockets,
                                Executor& timers) {
  node_ = node;
  sockets_ = std::move(sockets);
  TakeSamples(timers);
}

void ConnectionRegistry::Identify(std::string_view listener, std::string_view address,
                                  const RequestContext& context, std::string_view client_name) {
  if (sockets_ == nullptr) return;
  Key key(address, listener);
  Client client{context.identity.user,
                std::string(client_name.substr(0, limits::kMaxClientIdBytes)),
                context.origin.tls,
                context.client,
                clock_.Now(),
                context.virtual_host,
                context.client_id.substr(0, limits::kMaxClientIdBytes)};
  const LoginMethod method = context.identity.method;
  if (method == LoginMethod::kPassword || method == LoginMethod::kScramSha256 ||
      method == LoginMethod::kScramSha512)
    client.password = context.identity.credential;
  const std::lock_guard lock(mutex_);
  const auto at = clients_.try_emplace(std::move(key)).first;
  // A proxy sends the calls of several users on one connection.
  if (at->second.password != client.password)
    NoteEndedUse(at->first, at->second, client.identified_at);
  at->second = std::move(client);
}

ConnectionRegistry::UseKey ConnectionRegistry::UseOf(const Key& key, const Client& client) {
  return {client.user, client.password, key.second, key.first.substr(0, key.first.rfind(':'))};
}

void ConnectionRegistry::NoteEndedUse(const Key& key, const Client& client, MonoTime now) {
  if (client.password == 0) return;
  UseKey use = UseOf(key, client);
  if (ended_uses_.size() >= kMaxEndedPasswordUses && !ended_uses_.contains(use))
    ended_uses_.erase(std::ranges::min_element(ended_uses_, {},
                                               [](const auto& entry) { return entry.second.at; }));
  ended_uses_[std::move(use)] = {client.name, now};
}

std::vector<PasswordUseInfo> ConnectionRegistry::PasswordUses(std::string_view user,
                                                              const ClientShare* except) const {
  if (sockets_ == nullptr) return {};
  std::set<Key> open;
  for (const SocketInfo& socket : sockets_->List()) open.emplace(socket.address, socket.listener);
  const MonoTime now = clock_.Now();
  std::map<UseKey, PasswordUseInfo> uses;
  const auto note = [&uses](const UseKey& key, const std::string& name, Nanos idle,
                            bool connected) {
    const auto& [whose, credential, listener, address] = key;
    PasswordUseInfo& use =
        uses.try_emplace(key, PasswordUseInfo{credential, listener, address, "", 0, idle})
            .first->second;
    if (connected) ++use.connections;
    if (idle > use.idle) return;
    use.idle = idle;
    use.client_name = ToValidUtf8(name, limits::kMaxClientIdBytes);
  };
  const std::lock_guard lock(mutex_);
  for (const auto& [key, ended] : ended_uses_)
    if (std::get<0>(key) == user && now - ended.at < kPasswordUseLifetime)
      note(key, ended.client_name, now - ended.at, false);
  for (const auto& [key, client] : clients_)
    if (client.password != 0 && client.user == user &&
        (except == nullptr || client.share.lock().get() != except))
      note(UseOf(key, client), client.name, 0, open.contains(key));
  std::vector<PasswordUseInfo> out;
  out.reserve(uses.size());
  for (auto& [key, use] : uses) out.push_back(std::move(use));
  return out;
}

void ConnectionRegistry::NoteChannel(const ClientShare* share, uint16_t number, bool open) {
  const std::lock_guard lock(mutex_);
  std::set<uint16_t>& numbers = channels_[share];
  if (open) numbers.insert(number);
  if (!open) numbers.erase(number);
  if (numbers.empty()) channels_.erase(share);
}

void ConnectionRegistry::TakeSamples(Executor& timers) {
  const MonoTime now = clock_.Now();
  std::map<uint64_t, Sample> samples;
  std::set<Key> open;
  for (const SocketInfo& socket : sockets_->List()) {
    samples[socket.id] = {now, socket.received_bytes, socket.sent_bytes};
    open.emplace(socket.address, socket.listener);
  }
  timers.RunAt(now + kSampleInterval, [weak = weak_from_this(), &timers] {
    if (const auto self = weak.lock()) self->TakeSamples(timers);
  });
  const std::lock_guard lock(mutex_);
  older_samples_.swap(newer_samples_);
  newer_samples_.swap(samples);
  std::erase_if(clients_, [&](const auto& entry) {
    const bool ended = entry.second.identified_at < now && !open.contains(entry.first);
    if (ended) NoteEndedUse(entry.first, entry.second, now);
    return ended;
  });
}

ConnectionInfo ConnectionRegistry::Describe(const SocketInfo& socket, MonoTime now) const {
  ConnectionInfo info{.node = node_, .socket = socket, .age = now - socket.accepted_at};
  const std::lock_guard lock(mutex_);
  const auto sampled = older_samples_.find(socket.id);
  const Sample since =
      sampled == older_samples_.end() ? Sample{socket.accepted_at} : sampled->second;
  const auto rate = [ms = static_cast<uint64_t>(std::max(now - since.at, kSecond) / kMillisecond)](
                        uint64_t bytes, uint64_t before) {
    return (bytes - std::min(bytes, before)) * 1000 / ms;
  };
  info.received_bytes_per_second = rate(socket.received_bytes, since.received_bytes);
  info.sent_bytes_per_second = rate(socket.sent_bytes, since.sent_bytes);
  const auto found = clients_.find({socket.address, socket.listener});
  // An older entry belongs to an earlier connection from the same port.
  if (found == clients_.end() || found->second.identified_at < socket.accepted_at) return info;
  const Client& client = found->second;
  info.user = client.user;
  info.client_name = ToValidUtf8(client.name, limits::kMaxClientIdBytes);
  info.client_id = ToValidUtf8(client.client_id, limits::kMaxClientIdBytes);
  info.tls = client.tls;
  info.virtual_host = client.virtual_host;
  info.share = client.share;
  if (const ClientRef share = client.share.lock()) {
    info.memory_bytes = share->input_.load() + share->publishes.load();
    for (const auto& bytes : share->memory_) info.memory_bytes += bytes.load();
    if (const auto open = channels_.find(share.get()); open != channels_.end())
      info.channels.assign(open->second.begin(), open->second.end());
  }
  return info;
}

std::vector<ConnectionInfo> ConnectionRegistry::List() const {
  if (sockets_ == nullptr) return {};
  std::vector<SocketInfo> sockets = sockets_->List();
  std::ranges::sort(sockets, {}, &SocketInfo::id);
  const MonoTime now = clock_.Now();
  std::vector<ConnectionInfo> connections;
  connections.reserve(sockets.size());
  for (const SocketInfo& socket : sockets) connections.push_back(Describe(socket, now));
  return connections;
}

std::optional<ConnectionInfo> ConnectionRegistry::Close(uint64_t id) {
  for (const ConnectionInfo& connection : List())
    if (connection.socket.id == id && sockets_->Reset(id)) return connection;
  return std::nullopt;
}

}  // namespace varve::server
