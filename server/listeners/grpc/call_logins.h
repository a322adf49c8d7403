// CallLogins: who makes each call of the gRPC listener.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CALL_LOGINS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CALL_LOGINS_H_

#include <grpcpp/server_context.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/env/executor.h"
#include "server/api/security.h"
#include "server/listeners/grpc/grpc_port.h"

namespace varve::server {

class OpenStreams;

enum class LoginRule : uint8_t {
  kRequired,
  kNone,  // The call stays anonymous. It is cancelled if it keeps a login waiting for long.
  // The call needs no login, and has no end. Before its login a connection has one call at a time,
  // so this one logs in if it can, and is otherwise cancelled when another waits.
  kOptional,
};

// Each call logs in by its `authorization` header or by its connection's certificate, so a proxy
// may carry several users on one connection. The first login admits the connection, which then
// counts against that user's quota. When a user or credential is removed, its calls are cancelled,
// and a connection without a valid login is closed unless anonymous clients use it. When a right is
// removed, the streams that have used it end.
//
// A token's expiry counts as such a removal. A call with a later token for the same user and groups
// renews the streams of its connection.
//
// A port without TLS relays only while the cluster checks rights. The calls of an older connection
// log in like all others, but that connection counts against no quota.
//
// Thread-safe. The port must report the ends of relayed connections to OnConnectionEnd.
class CallLogins {
 public:
  // `security` may be null. All arguments must outlive this object.
  CallLogins(const GrpcPort& port, bool external, Security* security, OpenStreams& streams,
             const Clock& clock, Executor& timers);
  ~CallLogins();

  // Runs `done` once, within the call or on a worker. Whatever the outcome, End must follow before
  // the call is destroyed.
  void Begin(grpc::ServerContextBase& call, LoginRule rule, std::function<void(absl::Status)> done);
  void End(grpc::ServerContextBase& call);
  // Sets the identity and the origin of a call that has begun.
  void Fill(const grpc::ServerContextBase& call, RequestContext* context) const;
  // The client's host:port; empty if its connection has ended.
  [[nodiscard]] std::string AddressOf(const grpc::ServerContextBase& call) const;
  // The user who first logged in on the connection of `client`, or else its address, as TenantOf.
  [[nodiscard]] std::string TenantOfPeer(const RelayClient& client) const;
  [[nodiscard]] bool relays() const { return port_.relays(); }
  void OnConnectionEnd(const GrpcConnection& connection);
  void OnCallWaits(const GrpcConnection& connection, bool overdue);

 private:
  struct Call {
    grpc::ServerContextBase* context = nullptr;
    std::shared_ptr<GrpcConnection> connection;  // null unless it is relayed
    Identity identity;
    LoginRule rule = LoginRule::kRequired;
    bool without_login = false;  // It needs an identity, and was admitted as anonymous.
  };
  struct ConnectionLogins {
    std::shared_ptr<GrpcConnection> connection;
    std::vector<Identity> identities;
    std::map<std::string, std::unique_ptr<Registration>> quota_slots;  // by user
    // By user, the password logins that no failure on this connection has followed. The failures of
    // other connections do not hold them up.
    std::map<std::string, Identity> proven;
  };
  // Lets a task that was posted to the timers find out that this object is gone.
  struct Liveness {
    std::mutex mutex;
    CallLogins* logins = nullptr;
    std::atomic<bool> posted{false};
  };

  [[nodiscard]] RequestContext ClientOf(const RelayClient& client) const;
  void LogIn(grpc::ServerContextBase& call, const RelayClient& from,
             std::function<void(absl::Status)> done);
  void LogInIfPossible(grpc::ServerContextBase& call,
                       const std::shared_ptr<GrpcConnection>& connection,
                       std::function<void(absl::Status)> done);
  void CheckPassword(grpc::ServerContextBase& call, const RequestContext& client,
                     std::string_view header, std::function<void(absl::Status)> done);
  absl::Status LogInWithoutPassword(grpc::ServerContextBase& call, const RequestContext& client,
                                    const std::string& certificate_user);
  absl::Status Accept(grpc::ServerContextBase& call, const absl::StatusOr<Identity>& identity);
  // Accepts a password that the call's connection has proved before. Otherwise the connection
  // loses that privilege, so that it cannot be used for guessing.
  std::optional<absl::StatusOr<Identity>> TryProven(grpc::ServerContextBase& call,
                                                    RequestContext client,
                                                    const PasswordLogin& login);
  void NoteProven(grpc::ServerContextBase& call);
  // Requires mutex_. Returns the identity that the connection's calls share.
  absl::StatusOr<Identity> AddToConnection(const std::shared_ptr<GrpcConnection>& connection,
                                           const Identity& identity);
  void EndRevoked();
  void WatchExpiry(const Clock& clock, Executor& timers);

  const GrpcPort& port_;
  const bool external_;  // The port is the external listener.
  Security* const security_;
  OpenStreams& streams_;
  mutable std::mutex mutex_;  // guards the maps
  std::unordered_map<const grpc::ServerContextBase*, Call> calls_;
  std::unordered_map<const GrpcConnection*, ConnectionLogins> connections_;
  // The calls that go on without a login, on connections that are not admitted.
  std::unordered_map<const GrpcConnection*, grpc::ServerContextBase*> yielding_;
  // The InputPool asks under its own lock, so no other lock is taken under this one.
  mutable std::mutex first_users_mutex_;
  std::unordered_map<std::string, std::string> first_users_;  // by RelayClient::socket_name
  const std::shared_ptr<Liveness> liveness_ = std::make_shared<Liveness>();
  std::unique_ptr<Registration> watch_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CALL_LOGINS_H_
