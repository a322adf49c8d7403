// DirectCaller: the calls on the path of a transaction or an acknowledgement, over direct
// connections.
#ifndef VARVE_SERVER_LISTENERS_PEER_DIRECT_CALLER_H_
#define VARVE_SERVER_LISTENERS_PEER_DIRECT_CALLER_H_

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/listeners/peer/open_links.h"
#include "server/net/streams/link_connection.h"

namespace varve::server {

// Whether a call's error suggests that its connection is dead, or leads to another broker because
// the name has moved. A new connection resolves the name again.
bool MayBeMisdirected(const absl::Status& error);

// Keeps one connection to each address that was called lately. No call waits for a connection:
// until there is one, the owner sends its calls through gRPC. Thread-safe.
class DirectCaller {
 public:
  // Runs on a thread of the LinkThreads. The bytes are valid during the call.
  using Done = absl::AnyInvocable<void(absl::StatusOr<std::string_view> reply)>;

  // `tls` and `secrets` may be null, and must outlive this object.
  DirectCaller(std::shared_ptr<LinkThreads> threads, const CertificateStore* tls,
               PeerSecrets* secrets);
  // Returns when every call has been answered.
  ~DirectCaller();

  // Sends the call, whose id is ignored; `make_done` is called first, with a lock held. If no
  // connection to `address` is up, it begins to open one and returns false instead. A timeout is
  // noticed up to a second late.
  bool TryCall(const std::string& address, DirectCall call, Nanos timeout,
               absl::FunctionRef<Done()> make_done);

 private:
  class Connection;

  // Requires mutex_.
  void Dial(const std::string& address);

  const std::shared_ptr<LinkThreads> threads_;
  const CertificateStore* const tls_;
  PeerSecrets* const secrets_;
  OpenLinks<std::shared_ptr<LinkConnection>> open_;
  std::mutex mutex_;  // Guards the maps, and the state of every Connection.
  std::map<std::string, std::shared_ptr<Connection>> current_;
  std::map<std::string, MonoTime> next_dial_;  // After a failed attempt.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_DIRECT_CALLER_H_
