// ConnectionRegistry: the client connections of all listeners of this broker.
#ifndef VARVE_SERVER_API_CONNECTION_REGISTRY_H_
#define VARVE_SERVER_API_CONNECTION_REGISTRY_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "server/api/connection_info.h"
#include "server/api/request_context.h"

namespace varve::server {

// The sockets that the listeners have accepted from clients. Thread-safe.
class ClientSockets {
 public:
  virtual ~ClientSockets() = default;
  virtual std::vector<SocketInfo> List() = 0;
  // The client and the listener both see the connection break. False if it has ended already.
  virtual bool Reset(uint64_t id) = 0;
};

// The sockets decide which connections exist, so no listener can omit one or leave one behind. A
// listener only adds who the client is. Thread-safe; it must be owned by a shared_ptr.
class ConnectionRegistry : public std::enable_shared_from_this<ConnectionRegistry> {
 public:
  static constexpr Nanos kSampleInterval = 5 * kSecond;
  // A client that connects for each job, such as a nightly one, still needs its password.
  static constexpr Nanos kPasswordUseLifetime = 24 * 3600 * kSecond;
  static constexpr size_t kMaxEndedPasswordUses = 10'000;

  explicit ConnectionRegistry(const Clock& clock) : clock_(clock) {}

  // Call it once, before any listener uses the registry, which is otherwise empty. From then on it
  // samples the byte counts on `timers`.
  void Attach(NodeId node, std::unique_ptr<ClientSockets> sockets, Executor& timers);
  [[nodiscard]] NodeId node() const { return node_; }

  // Records the user, virtual host, use of TLS and ClientShare of `context` for the connection from
  // `address` (host:port). `client_name` may be any bytes. The latest call counts.
  void Identify(std::string_view listener, std::string_view address, const RequestContext& context,
                std::string_view client_name);

  // Records that an AMQP channel of the connection with this share has opened or closed.
  void NoteChannel(const ClientShare* share, uint16_t number, bool open);

  // In order of id. Both make a few system calls for each connection.
  [[nodiscard]] std::vector<ConnectionInfo> List() const;
  // Returns the connection as it was, or nothing if there is none with that id.
  std::optional<ConnectionInfo> Close(uint64_t id);
  // Who is logged in with a password of the user, or has been lately. It leaves out the connection
  // that has the share `except`.
  [[nodiscard]] std::vector<PasswordUseInfo> PasswordUses(std::string_view user,
                                                          const ClientShare* except) const;

 private:
  using Key = std::pair<std::string, std::string>;  // address, listener
  struct Client {
    std::string user;
    std::string name;
    bool tls = false;
    std::weak_ptr<ClientShare> share;
    MonoTime identified_at;
    std::string virtual_host;
    std::string client_id;
    uint64_t password = 0;  // the credential, if it has logged in with a password
  };
  // user, credential, listener, IP address
  using UseKey = std::tuple<std::string, uint64_t, std::string, std::string>;
  struct EndedUse {
    std::string client_name;
    MonoTime at;
  };
  struct Sample {
    MonoTime at;
    uint64_t received_bytes = 0;
    uint64_t sent_bytes = 0;
  };

  // Also forgets the clients whose connections have ended.
  void TakeSamples(Executor& timers);
  static UseKey UseOf(const Key& key, const Client& client);
  void NoteEndedUse(const Key& key, const Client& client, MonoTime now);  // mutex_ held
  [[nodiscard]] ConnectionInfo Describe(const SocketInfo& socket, MonoTime now) const;

  const Clock& clock_;
  NodeId node_;
  std::unique_ptr<ClientSockets> sockets_;
  mutable std::mutex mutex_;  // guards the maps
  std::map<Key, Client> clients_;
  std::map<UseKey, EndedUse> ended_uses_;
  std::map<const ClientShare*, std::set<uint16_t>> channels_;
  std::map<uint64_t, Sample> newer_samples_, older_samples_;  // by id
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_CONNECTION_REGISTRY_H_
