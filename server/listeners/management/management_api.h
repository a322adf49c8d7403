// RabbitMQ's management API as a translation to the gRPC methods (docs/internals/console.md).
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_MANAGEMENT_API_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_MANAGEMENT_API_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "common/definitions/cluster_calls.h"
#include "server/listeners/http/http_application.h"

namespace varve::server::management {

// The cluster as the user of one request may use it. One thread at a time calls it.
class Backend : public definitions::ClusterCalls {
 public:
  // Sends a request to each of these brokers at once. CallAll sends its requests to this broker.
  virtual std::vector<Answer> CallBrokers(const std::vector<uint32_t>& nodes,
                                          const google::protobuf::Message& request) = 0;
  // Charges memory to the broker's plan until this object is destroyed. OVERLOADED, or
  // REQUEST_TOO_LARGE if the plan can never grant so much.
  virtual absl::Status Hold(size_t bytes) = 0;
};

// `path` has no query.
bool IsManagementPath(std::string_view path);
// Answers a caller who has logged in. It blocks. The answer may keep `backend` for further parts.
HttpResponse Answer(const HttpRequest& request, std::shared_ptr<Backend> backend);
// An error with RabbitMQ's status code and shape.
HttpResponse ErrorAnswer(const absl::Status& status);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_MANAGEMENT_API_H_
