// Client: connections to one cluster, shared by producers, readers and admins made from it.
#ifndef VARVE_CLIENT_H_
#define VARVE_CLIENT_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "varve/api.h"
#include "varve/security_options.h"
#include "varve/status.h"
#include "varve/token_options.h"

namespace varve {
namespace client {
class ClientCore;
struct ClientAccess;
}  // namespace client
inline namespace v0 {

enum class LogLevel { kInfo, kWarning, kError };
// Runs on a thread of its own, and gets one line at a time, in order. It may call the client, also
// with blocking calls. Up to 1,000 lines wait for it, and it is told the number of dropped ones.
// The destructor of the client's last handle waits until the sink has had all lines.
using LogSink = std::function<void(LogLevel level, const std::string& message)>;

struct VARVE_API ClientOptions {
  // host:port of some brokers; an entry may be a comma-separated list. The client learns the other
  // brokers from them, and goes on with those when all of these are gone.
  std::vector<std::string> bootstrap = {"localhost:9640"};
  // Shown in the broker's logs and metrics; at most 1,024 bytes.
  std::string client_id = "varve-client";
  // The time limit of one request that is not a stream.
  std::chrono::milliseconds request_timeout{30'000};
  // The pause before a retry grows from the first to the second, with jitter. The search for a new
  // leader makes three extra attempts in the first 30 ms.
  std::chrono::milliseconds retry_backoff{50};
  std::chrono::milliseconds retry_backoff_max{1'000};
  // Receives messages about connections, and as kError about losses and standstills. Without a
  // sink, losses and standstills go to standard error, and the rest is dropped.
  LogSink log = {};

  // INVALID_CONFIG naming the field, or success.
  [[nodiscard]] Status Validate() const;
};

// What Client::TakeLatency measures.
enum class LatencyOf {
  kDelivery,           // from Send to the acknowledgement, for the oldest record of each batch
  kEndToEnd,           // from a record's timestamp to its return, for the first record of each Poll
  kOffsetCommit,       // a Consumer's commit request, with its retries
  kTransactionCommit,  // TransactionalProducer::Commit
  kRequest,            // a request for metadata, administration or queues, with its retries
};

// Of the operations that succeeded. The percentiles are less than 1 % too high.
struct Latency {
  uint64_t count = 0;
  std::chrono::microseconds mean{0}, p50{0}, p99{0}, p999{0}, max{0};
};

// Thread-safe; copies share the same connections. Contacts nobody until something is asked of it.
// One thread for timers and callbacks, besides those of gRPC; all block signals. Ends when the last
// copy and everything made from it is gone, after waiting for pending QueueClient::SendAsync calls.
class VARVE_API Client {
 public:
  // INVALID_CONFIG when the options do not validate, or when the process has loaded a Protobuf or
  // gRPC that conflicts with the library's.
  VARVE_ENTRY_POINT static Result<Client> Create(ClientOptions options = {});
  // The same with TLS or a login. INVALID_CONFIG also for a file that cannot be read or used.
  VARVE_ENTRY_POINT static Result<Client> Create(ClientOptions options,
                                                 const SecurityOptions& security);
  // The same with a token as the login. It waits for the first token, for up to 20 s, and fails
  // with UNAUTHENTICATED if the provider refuses, or UNAVAILABLE if it cannot be reached.
  VARVE_ENTRY_POINT static Result<Client> Create(ClientOptions options,
                                                 const SecurityOptions& security,
                                                 const TokenOptions& tokens);

  // Takes the servers, TLS and the login from where the command line takes them: from variables
  // such as VARVE_SERVER, and then from the profile that VARVE_PROFILE names, or from the default
  // profile if no variable names a server. `options.bootstrap` applies if none of them names one.
  // It never asks for a password. INVALID_CONFIG names the variable, or the file and its line.
  VARVE_ENTRY_POINT static Result<Client> FromEnvironment(ClientOptions options = {});
  // The same with a saved profile in place of the variables, like the option --profile. An empty
  // name stands for none.
  VARVE_ENTRY_POINT static Result<Client> FromEnvironment(std::string_view profile,
                                                          ClientOptions options = {});

  Client(const Client&);
  Client& operator=(const Client&);
  Client(Client&&) noexcept;
  Client& operator=(Client&&) noexcept;
  ~Client();

  // Later calls and streams log in with this password. Streams that are open switch to it when the
  // cluster ends them because the old one was removed. INVALID_CONFIG if the client has no user.
  // A password_file needs no such call.
  Status SetPassword(std::string_view password);

  // If the addresses that the brokers advertise turn out to be out of reach, as behind a tunnel,
  // the broker at the bootstrap address forwards all calls. That is slower. INVALID_CONFIG if the
  // client has several bootstrap addresses.
  Status AllowForwarding();

  // The latency of everything made from this client, since the previous call with this argument.
  Latency TakeLatency(LatencyOf operation) const;

 private:
  friend struct client::ClientAccess;
  friend class Admin;
  friend class Consumer;
  friend class Producer;
  friend class Reader;
  friend class TransactionalProducer;
  explicit Client(std::shared_ptr<client::ClientCore> core);
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_CLIENT_H_
