// JsonApi: the unary methods of varve.v1 over HTTP (docs/reference/json-api.md).
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_JSON_API_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_JSON_API_H_

#include <string_view>

#include "server/api/rpc_table.h"
#include "server/listeners/console/call_slots.h"
#include "server/listeners/console/console.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/http/browser_policy.h"

namespace varve::server {

// Every call is forwarded, and holds no thread while it waits. Thread-safe.
class JsonApi {
 public:
  // Both arguments must outlive this object.
  JsonApi(const ConsoleOptions& options, const BrowserPolicy& policy);

  static bool Owns(std::string_view path) { return path.starts_with(kPrefix); }
  HttpResponse Answer(const HttpRequest& request);
  static HttpResponse Busy();

 private:
  static constexpr std::string_view kPrefix = "/v1/";

  absl::Status Begin(const HttpRequest& request, const RpcRow& row,
                     const google::protobuf::MethodDescriptor& method);

  const ConsoleOptions& options_;
  const BrowserPolicy& policy_;
  // Long polls have slots and memory of their own, so that they leave room for a caller's writes.
  CallSlots call_slots_{"calls", options_.connections},
      poll_slots_{"long polls", options_.connections};
  // The calls of one user from one address count as one connection, and the long polls as another.
  ClientShares clients_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_JSON_API_H_
