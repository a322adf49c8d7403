#include "server/listeners/grpc/call_logins.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/api/connection_memory.h"
#include "server/api/token_login.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/client_address.h"

namespace varve::server {
namespace {

constexpr size_t kMaxLoginsPerConnection = 256;
// Short calls finish in this time, and a service ends its streams with an error that names the
// cause.
constexpr Nanos kRevocationDelay = kSecond;

absl::Status ConnectionGone() {
  return MakeError(Reason::UNAVAILABLE, "the connection has been closed");
}

// `connection` is null unless the call is relayed.
RelayClient SenderOf(const grpc::ServerContextBase& call, const GrpcConnection* connection) {
  return connection != nullptr ? connection->client() : RelayClient{AddressOfPeer(call.peer())};
}

}  // namespace

CallLogins::CallLogins(const GrpcPort& port, bool external, Security* security,
                       OpenStreams& streams, const Clock& clock, Executor& timers)
    : port_(port), external_(external), security_(security), streams_(streams) {
  if (security_ == nullptr) return;
  liveness_->logins = this;
  watch_ = security_->Watch([&clock, &timers, liveness = liveness_] {
    if (liveness->posted.exchange(true)) return;
    timers.RunAt(clock.Now() + kRevocationDelay, [liveness] {
      const std::lock_guard lock(liveness->mutex);
      liveness->posted.store(false);
      if (liveness->logins != nullptr) liveness->logins->EndRevoked();
    });
  });
  if (security_->authenticator().accepts_tokens()) WatchExpiry(clock, timers);
}

void CallLogins::WatchExpiry(const Clock& clock, Executor& timers) {
  timers.RunAt(clock.Now() + kSecond, [&clock, &timers, liveness = liveness_] {
    const std::lock_guard lock(liveness->mutex);
    if (liveness->logins == nullptr) return;
    // Otherwise it runs soon anyway, and must keep its delay.
    if (!liveness->posted.load()) liveness->logins->EndRevoked();
    liveness->logins->WatchExpiry(clock, timers);
  });
}

CallLogins::~CallLogins() {
  watch_.reset();
  const std::lock_guard lock(liveness_->mutex);
  liveness_->logins = nullptr;
}

RequestContext CallLogins::ClientOf(const RelayClient& client) const {
  RequestContext context;
  context.listener = "grpc";
  context.origin = {client.address.host, client.tls, IsLoopback(client.address.host), external_};
  return context;
}

void CallLogins::Begin(grpc::ServerContextBase& call, LoginRule rule,
                       std::function<void(absl::Status)> done) {
  const std::string peer = call.peer();
  const std::shared_ptr<GrpcConnection> connection = port_.Find(peer);
  const bool relayed = connection != nullptr;
  if (!relayed && IsRelayedPeer(peer)) return done(ConnectionGone());
  if (relayed) connection->NoteCallBegun();
  {
    const std::lock_guard lock(mutex_);
    calls_[&call] = {&call, connection, {}, rule};
    if (rule == LoginRule::kNone && relayed && !connection->admitted())
      yielding_[connection.get()] = &call;
  }
  if (relayed && connection->counts().over_budget > 0)
    return done(
        MakeError(Reason::OVERLOADED, "there is no memory for another call; see memory.limit"));
  if (security_ == nullptr || rule == LoginRule::kNone) return done(absl::OkStatus());
  if (rule == LoginRule::kOptional) return LogInIfPossible(call, connection, std::move(done));
  LogIn(call, SenderOf(call, connection.get()), std::move(done));
}

void CallLogins::LogInIfPossible(grpc::ServerContextBase& call,
                                 const std::shared_ptr<GrpcConnection>& connection,
                                 std::function<void(absl::Status)> done) {
  if (connection == nullptr || connection->admitted()) return done(absl::OkStatus());
  auto proceed = [this, &call, connection, done = std::move(done)](const absl::Status& login) {
    if (!login.ok()) {
      const std::lock_guard lock(mutex_);
      yielding_[connection.get()] = &call;
      if (connection->call_waits()) call.TryCancel();
    }
    done(absl::OkStatus());
  };
  if (!call.client_metadata().contains("authorization") &&
      connection->client().certificate_user.empty())
    return proceed(MakeError(Reason::UNAUTHENTICATED, "the call has no credentials"));
  LogIn(call, connection->client(), std::move(proceed));
}

void CallLogins::OnCallWaits(const GrpcConnection& connection, bool overdue) {
  const std::lock_guard lock(mutex_);
  const auto found = yielding_.find(&connection);
  if (found == yielding_.end()) return;
  if (overdue || calls_.at(found->second).rule == LoginRule::kOptional) found->second->TryCancel();
}

void CallLogins::LogIn(grpc::ServerContextBase& call, const RelayClient& from,
                       std::function<void(absl::Status)> done) {
  const RequestContext client = ClientOf(from);
  const auto [first, last] = call.client_metadata().equal_range("authorization");
  const std::string_view header =
      first != last ? std::string_view(first->second.data(), first->second.size()) : "";
  const auto accept = [this, &call, &done] {
    return [this, &call, done = std::move(done)](const absl::StatusOr<Identity>& identity) {
      done(Accept(call, identity));
    };
  };
  if ((first != last || !from.certificate_user.empty()) &&
      security_->mode() == AuthenticationMode::kOff)
    return security_->LogInWhileOff(client, header, from.certificate_user, accept());
  if (first == last) return done(LogInWithoutPassword(call, client, from.certificate_user));
  if (std::next(first) != last)
    return done(MakeError(Reason::UNAUTHENTICATED, "the call has several authorization headers"));
  const std::optional<std::string_view> token = BearerTokenOf(header);
  if (!token) return CheckPassword(call, client, header, std::move(done));
  security_->authenticator().CheckToken(client, *token, accept());
}

std::optional<absl::StatusOr<Identity>> CallLogins::TryProven(grpc::ServerContextBase& call,
                                                              RequestContext client,
                                                              const PasswordLogin& login) {
  std::unique_lock lock(mutex_);
  const GrpcConnection* connection = calls_.at(&call).connection.get();
  auto logins = connections_.find(connection);
  if (logins == connections_.end() || !logins->second.proven.contains(login.user))
    return std::nullopt;
  client.identity = logins->second.proven.at(login.user);
  lock.unlock();
  auto outcome = security_->authenticator().TryPassword(client, login);
  if (outcome && outcome->ok()) return outcome;
  lock.lock();
  logins = connections_.find(connection);
  if (logins != connections_.end()) logins->second.proven.erase(login.user);
  return outcome;
}

void CallLogins::NoteProven(grpc::ServerContextBase& call) {
  const std::lock_guard lock(mutex_);
  const Call& entry = calls_.at(&call);
  if (const auto logins = connections_.find(entry.connection.get()); logins != connections_.end())
    logins->second.proven[entry.identity.user] = entry.identity;
}

void CallLogins::CheckPassword(grpc::ServerContextBase& call, const RequestContext& client,
                               std::string_view header, std::function<void(absl::Status)> done) {
  absl::StatusOr<PasswordLogin> login = ParseBasicAuthorization(header);
  if (!login.ok()) {
    security_->Audit(AuditKind::kLoginFailed, client, "login", MessageOf(login.status()));
    return done(login.status());
  }
  if (const auto known = TryProven(call, client, *login)) return done(Accept(call, *known));
  security_->authenticator().CheckPassword(
      client, *std::move(login),
      [this, &call, done = std::move(done)](const absl::StatusOr<Identity>& identity) {
        const absl::Status accepted = Accept(call, identity);
        if (accepted.ok()) NoteProven(call);
        done(accepted);
      });
}

absl::Status CallLogins::LogInWithoutPassword(grpc::ServerContextBase& call,
                                              const RequestContext& client,
                                              const std::string& certificate_user) {
  if (certificate_user.empty()) {
    absl::Status anonymous = Accept(call, Identity());
    if (!anonymous.ok())
      security_->Audit(AuditKind::kLoginFailed, client, "login", MessageOf(anonymous));
    return anonymous;
  }
  std::optional<Identity> known;
  {
    const std::lock_guard lock(mutex_);
    const auto found = connections_.find(calls_.at(&call).connection.get());
    if (found != connections_.end())
      for (const Identity& identity : found->second.identities)
        if (identity.method == LoginMethod::kCertificate) known = identity;
  }
  if (known) return Accept(call, *known);
  return Accept(call, security_->authenticator().CheckCertificate(client, certificate_user));
}

absl::Status CallLogins::Accept(grpc::ServerContextBase& call,
                                const absl::StatusOr<Identity>& identity) {
  if (!identity.ok()) return identity.status();
  const std::lock_guard lock(mutex_);
  // Under the lock, so that a removal is seen either here or by EndRevoked.
  RequestContext caller;
  caller.identity = *identity;
  caller.origin.external = external_;
  VARVE_RETURN_IF_ERROR(security_->CheckCaller(caller));
  Call& entry = calls_.at(&call);
  entry.without_login = identity->method == LoginMethod::kAnonymous;
  if (entry.without_login || entry.connection == nullptr) {
    entry.identity = *identity;
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(entry.identity, AddToConnection(entry.connection, *identity));
  return absl::OkStatus();
}

absl::StatusOr<Identity> CallLogins::AddToConnection(
    const std::shared_ptr<GrpcConnection>& connection, const Identity& identity) {
  // It is closed before OnConnectionEnd, so no entry is made afterwards.
  if (connection->closed()) return ConnectionGone();
  ConnectionLogins& logins = connections_[connection.get()];
  for (const Identity& known : logins.identities)
    if (known == identity || ExtendToken(known, identity)) return known;
  if (logins.identities.size() >= kMaxLoginsPerConnection)
    return MakeError(Reason::OVERLOADED, "a connection may carry the calls of at most ",
                     kMaxLoginsPerConnection, " credentials");
  if (!logins.quota_slots.contains(identity.user)) {
    RequestContext client = ClientOf(connection->client());
    client.identity = identity;
    VARVE_ASSIGN_OR_RETURN(auto slot, security_->quotas().OpenConnection(client));
    logins.quota_slots[identity.user] = std::move(slot);
  }
  logins.connection = connection;
  {
    const std::lock_guard lock(first_users_mutex_);
    first_users_.try_emplace(connection->client().socket_name, identity.user);
  }
  logins.identities.push_back(identity);
  connection->Admit();
  return identity;
}

void CallLogins::End(grpc::ServerContextBase& call) {
  std::unique_lock lock(mutex_);
  const auto ended = calls_.extract(&call);
  if (ended.empty()) return;
  yielding_.erase(ended.mapped().connection.get());
  lock.unlock();
  if (ended.mapped().connection != nullptr) ended.mapped().connection->NoteCallEnded();
}

void CallLogins::Fill(const grpc::ServerContextBase& call, RequestContext* context) const {
  std::unique_lock lock(mutex_);
  const auto found = calls_.find(&call);
  if (found == calls_.end()) return;
  context->identity = found->second.identity;
  const std::shared_ptr<GrpcConnection> connection = found->second.connection;
  lock.unlock();
  context->origin = ClientOf(SenderOf(call, connection.get())).origin;
}

std::string CallLogins::AddressOf(const grpc::ServerContextBase& call) const {
  std::unique_lock lock(mutex_);
  const auto found = calls_.find(&call);
  if (found == calls_.end()) return {};
  const std::shared_ptr<GrpcConnection> connection = found->second.connection;
  lock.unlock();
  const HostPort address = SenderOf(call, connection.get()).address;
  return FormatHostPort(address.host, address.port);
}

std::string CallLogins::TenantOfPeer(const RelayClient& client) const {
  const std::lock_guard lock(first_users_mutex_);
  if (const auto found = first_users_.find(client.socket_name); found != first_users_.end())
    return found->second;
  RequestContext anonymous;
  anonymous.origin.address = client.address.host;
  return TenantOf(anonymous);
}

void CallLogins::OnConnectionEnd(const GrpcConnection& connection) {
  if (security_ != nullptr && !connection.admitted() && connection.Spent())
    security_->Audit(AuditKind::kLoginFailed, ClientOf(connection.client()), "login",
                     connection.DescribeLimits());
  const std::lock_guard lock(mutex_);
  connections_.erase(&connection);
  const std::lock_guard users_lock(first_users_mutex_);
  first_users_.erase(connection.client().socket_name);
}

void CallLogins::EndRevoked() {
  streams_.CheckRights();
  const auto revoked = [this](const Identity& identity) {
    return !security_->CheckIdentity(identity).ok();
  };
  const std::lock_guard lock(mutex_);
  std::set<const GrpcConnection*> used_anonymously;
  const bool requires_login = security_->RequiresLogin({.external = external_});
  if (!requires_login)
    for (const auto& [key, call] : calls_)
      if (call.identity.method == LoginMethod::kAnonymous)
        used_anonymously.insert(call.connection.get());
  for (auto& [key, logins] : connections_) {
    if (std::erase_if(logins.identities, revoked) == 0) continue;
    if (logins.identities.empty() && !used_anonymously.contains(key)) logins.connection->Close();
    const auto has_left = [&identities = logins.identities](const auto& entry) {
      return std::ranges::find(identities, entry.first, &Identity::user) == identities.end();
    };
    std::erase_if(logins.quota_slots, has_left);
    std::erase_if(logins.proven, has_left);
  }
  for (const auto& [key, call] : calls_) {
    // The calls of a closed connection end with it, and their client tries again.
    if (call.connection != nullptr && call.connection->closed()) continue;
    const bool anonymous = call.identity.method == LoginMethod::kAnonymous;
    if (anonymous ? call.without_login && requires_login : revoked(call.identity))
      call.context->TryCancel();
  }
}

}  // namespace varve::server
