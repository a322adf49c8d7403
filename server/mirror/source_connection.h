// SourceConnection: a Kafka client's connection to one broker of the source.
#ifndef VARVE_SERVER_MIRROR_SOURCE_CONNECTION_H_
#define VARVE_SERVER_MIRROR_SOURCE_CONNECTION_H_

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "server/api/gate.h"
#include "server/kafka_protocol/field_visitor.h"
#include "server/mirror/async.h"
#include "server/mirror/source_login.h"

namespace varve::server::mirror {

// The references must outlive every connection.
struct SourceParts {
  Runtime runtime;
  Connector& connector;
  Executor& blocking;  // runs `load_login`
  std::function<absl::StatusOr<SourceLogin>(const std::string& name)> load_login;
  Gate& gate;
  ClientRef memory;  // all mirrors of the broker count as one client
};

// The oldest and the newest version of each API key that a broker offers.
using SourceVersions = std::map<int16_t, std::pair<int16_t, int16_t>>;

// A request and the place for its response, without their types.
struct Exchange {
  const kafka::ApiInfo& api;
  int16_t min_version;
  int16_t max_version;
  std::function<void(kafka::FieldVisitor&)> request;
  std::function<void(kafka::FieldVisitor&)> response;
};

template <class Request>
Exchange ExchangeOf(Request& request, typename Request::Response& response, int16_t min_version,
                    int16_t max_version) {
  return {Request::kApi, min_version, max_version,
          [&request](kafka::FieldVisitor& visitor) { Visit(visitor, request); },
          [&response](kafka::FieldVisitor& visitor) { Visit(visitor, response); }};
}

// Decodes an untrusted response frame without its length prefix.
absl::Status DecodeSourceResponse(const Exchange& exchange, int16_t version, int32_t correlation_id,
                                  const SharedBytes& frame);

// One request at a time, on the runtime's executor. After a failed or cancelled call, the
// connection must be destroyed. A response is read only when the Gate has memory for it, and holds
// that memory as long as its records exist.
class SourceConnection {
 public:
  explicit SourceConnection(const SourceParts& parts) : parts_(parts) {}

  // Connects, learns the broker's versions, and logs in.
  Async<absl::Status> Open(std::string address, SourceLogin login);
  // Uses the highest version that both sides have.
  Async<absl::Status> Call(const Exchange& exchange);
  // False once the login is about to expire, or the broker may have closed an idle connection.
  [[nodiscard]] bool reusable() const;
  [[nodiscard]] const SourceVersions& versions() const { return versions_; }

 private:
  struct Frame {
    std::unique_ptr<char[]> bytes;
    MemoryPermit memory;
  };

  Async<absl::Status> LogIn(const SourceLogin& login);
  Async<absl::Status> Send();
  Async<absl::Status> ReadExactly(char* to, size_t bytes);
  AsyncOr<SharedBytes> Receive();

  const SourceParts& parts_;
  SourceVersions versions_;
  std::string client_id_;
  int32_t correlation_id_ = 0;
  MonoTime last_used_;
  std::optional<MonoTime> login_ends_;
  // The stream uses these buffers until it is closed, so they come before it.
  std::string unsent_;
  char length_[4] = {};
  std::shared_ptr<Frame> frame_;
  std::unique_ptr<OutboundConnection> connection_;
};

// For a message: "error 29 (not authorized)".
std::string DescribeSourceError(kafka::ErrorCode code);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SOURCE_CONNECTION_H_
