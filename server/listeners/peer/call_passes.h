// CallPasses: the passes that gRPC calls carry to brokers which demand a proof of the secret.
#ifndef VARVE_SERVER_LISTENERS_PEER_CALL_PASSES_H_
#define VARVE_SERVER_LISTENERS_PEER_CALL_PASSES_H_

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/env/executor.h"
#include "server/listeners/peer/open_links.h"
#include "server/net/streams/link_connection.h"

namespace varve::server {

class PeerSecrets;

// gRPC has no place for a challenge, so a direct connection to each address exchanges the proofs
// and stays open. Its pass ends with it, so no call goes to a process that takes the address over
// later. Thread-safe. The references must outlive it.
class CallPasses {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<std::string> pass)>;

  CallPasses(std::shared_ptr<LinkThreads> threads, PeerSecrets& secrets, Executor& loop)
      : threads_(std::move(threads)), secrets_(secrets), loop_(loop) {}

  // Empty if calls to `address` need no pass. If they need one that is missing, it begins to get
  // one and returns nothing.
  std::optional<std::string> Find(const std::string& address);
  // `done` runs on the loop.
  void Await(const std::string& address, Nanos timeout, Done done);
  // The broker at `address` has refused a call that carried `pass`, which may be empty.
  void NoteDemand(const std::string& address, const std::string& pass);
  // Returns when every `done` has run. It must be called before the destructor, and not on the
  // loop.
  void Shutdown();

 private:
  class Session;

  // Requires mutex_. Null after Shutdown.
  Session* SessionFor(const std::string& address);
  void Answer(std::shared_ptr<Done> waiter, absl::StatusOr<std::string> pass, Nanos delay = 0);

  const std::shared_ptr<LinkThreads> threads_;
  PeerSecrets& secrets_;
  Executor& loop_;
  OpenLinks<std::shared_ptr<LinkConnection>> links_;
  OpenLinks<std::shared_ptr<Done>> waiters_;
  std::mutex mutex_;  // Guards the rest, and the state of every Session.
  std::map<std::string, std::shared_ptr<Session>> sessions_;
  std::set<std::string> demanding_;  // These want a pass although this broker requires no proofs.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_CALL_PASSES_H_
