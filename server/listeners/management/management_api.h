// RabbitMQ's management API as a translation to the gRPC methods (docs/internals/console.md).
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_MANAGEMENT_API_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_MANAGEMENT_API_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string_view>
#include <vector>

#include "common/definitions/cluster_calls.h"
#include "server/listeners/http/http_application.h"

namespace varve::server::management {

// The members of a node that RabbitMQ has for its memory, disk and files. It needs Describe on the
// cluster.
inline constexpr std::string_view kResourcesReport = "resources";
// "serving", "connections_full", "certificate_expiry" in Unix seconds, "listeners" with
// "protocol" and "port", and "live" with the brokers that answer.
inline constexpr std::string_view kReadinessReport = "readiness";
// An array of [virtual host, exchange, messages in, messages out].
inline constexpr std::string_view kExchangesReport = "exchanges";

// The cluster as the user of one request may use it. One thread at a time calls it.
class Backend : public definitions::ClusterCalls {
 public:
  // Sends a request to each of these brokers at once. CallAll sends its requests to this broker.
  virtual std::vector<Answer> CallBrokers(const std::vector<uint32_t>& nodes,
                                          const google::protobuf::Message& request) = 0;
  // Charges memory to the broker's plan until this object is destroyed. OVERLOADED, or
  // REQUEST_TOO_LARGE if the plan can never grant so much.
  virtual absl::Status Hold(size_t bytes) = 0;
  // Asks each of these brokers for one of the reports below, which are JSON. Node 0 is this broker.
  virtual std::vector<Answer> AskBrokers(const std::vector<uint32_t>& nodes,
                                         std::string_view report) = 0;

  // Notes that the answer lacks the part of a broker. Once the headers have gone out without a
  // warning about that broker, it fails, so that the answer breaks off instead.
  absl::Status NoteSilentBroker(uint32_t node);
  // Returns the brokers for that warning. Call it once, when the headers are made.
  const std::set<uint32_t>& SealSilentBrokers() {
    sealed_ = true;
    return silent_;
  }

 private:
  std::set<uint32_t> silent_;
  bool sealed_ = false;
};

// `path` has no query.
bool IsManagementPath(std::string_view path);
// Answers a caller who has logged in. It blocks. The answer may keep `backend` for further parts.
HttpResponse Answer(const HttpRequest& request, std::shared_ptr<Backend> backend);
// An error with RabbitMQ's status code and shape.
HttpResponse ErrorAnswer(const absl::Status& status);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_MANAGEMENT_API_H_
