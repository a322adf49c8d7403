// What the handlers of the management API's routes get and return.
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_ROUTE_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_ROUTE_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/limits.h"
#include "common/definitions/entities.h"
#include "server/listeners/management/management_api.h"
#include "varve/v1/security.pb.h"

namespace varve::server::management {

using definitions::Fields;
using definitions::HostName;
using definitions::Json;
using definitions::ListingOf;
using definitions::ToJson;
using HttpResult = absl::StatusOr<HttpResponse>;

inline constexpr size_t kMaxBodyBytes = limits::kMiB;
// Of a message to publish, or of definitions.
inline constexpr size_t kMaxUploadBytes = 32 * limits::kMiB;

struct ApiCall {
  // Empty if the query lacks it.
  [[nodiscard]] std::string Parameter(const std::string& name) const;
  // The first name of a route that may begin with a virtual host. Empty stands for all.
  [[nodiscard]] std::string virtual_host() const { return names.empty() ? "" : names[0]; }
  // The body, which it consumes. An empty one is an empty object.
  absl::StatusOr<Json> TakeJson();

  const HttpRequest& request;
  std::shared_ptr<Backend> cluster;
  std::vector<std::string> names = {};  // UTF-8, one for each wildcard of the route
  std::string body = {};
};

struct Route {
  std::string_view method;
  // Below /api. "*" stands for one segment, and a final "**" for any number of them.
  std::string_view path;
  HttpResult (*handler)(ApiCall&);
  size_t max_body_bytes = kMaxBodyBytes;
};
std::span<const Route> AccessRoutes();
std::span<const Route> BindingRoutes();
std::span<const Route> ClientRoutes();
std::span<const Route> ClusterRoutes();
std::span<const Route> DefinitionRoutes();
std::span<const Route> ExchangeRoutes();
std::span<const Route> HealthRoutes();
std::span<const Route> MessageRoutes();
std::span<const Route> PermissionRoutes();
std::span<const Route> QueueRoutes();
std::span<const Route> UnavailableRoutes();
std::span<const Route> UserRoutes();

// All users, or `only` this one. It is in user_routes.cc.
absl::StatusOr<v1::ListUsersReply> FindUsers(Backend& cluster,
                                             const std::optional<std::string>& only);

HttpResponse JsonAnswer(const Json& json, int status = 200);
// The JSON of one object, limited to the columns that the query names.
HttpResponse ObjectAnswer(const ApiCall& call, Json json);
HttpResponse RefusalAnswer(int status, std::string_view error, std::string_view reason);
HttpResponse NotFoundAnswer();
// 201 or 204, without a body.
HttpResponse DoneAnswer(bool created = false);
// Performs a request whose reply says nothing of interest.
HttpResult PerformAndAnswer(ApiCall& call, const google::protobuf::Message& request);
// Performs a request whose reply says whether it has created something.
template <class Reply>
HttpResult CreateAndAnswer(ApiCall& call, const google::protobuf::Message& request) {
  VARVE_ASSIGN_OR_RETURN(const Reply reply, call.cluster->Call<Reply>(request));
  return DoneAnswer(reply.created());
}
// Adds the header Varve-Warning, unless there are no sentences.
HttpResponse WithWarnings(HttpResponse response, const std::vector<std::string>& sentences);

// Appends some JSON text, and returns whether more follows.
using TextSource = std::function<absl::StatusOr<bool>(std::string& out)>;
// A long text is made in parts, each when the client has taken the one before.
HttpResult TextAnswer(TextSource source);

// For a route that begins with a virtual host and a queue.
template <class Request>
Request RequestForQueue(const ApiCall& call) {
  Request request;
  request.set_virtual_host(call.names[0]);
  request.set_queue(call.names[1]);
  return request;
}

// A path calls the default exchange "amq.default".
inline std::string ExchangeInPath(const std::string& name) {
  return name == "amq.default" ? "" : name;
}
// The name under which a broker appears as a node.
std::string NodeName(uint32_t node);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_ROUTE_H_
