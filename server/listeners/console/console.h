// Console: the web console's files, its API, the JSON API and RabbitMQ's management API on the
// HTTP port (docs/internals/console.md).
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "server/api/request_context.h"
#include "server/listeners/http/http_application.h"

namespace varve::server {

class BrokerCalls;

struct ConsoleOptions {
  BrokerCalls& calls;
  FileSystem& files;
  std::string data_dir;
  std::string allowed_hosts;  // as BrowserPolicy takes them
  // Logs the caller in, and checks the right that the path requires.
  std::function<absl::StatusOr<RequestContext>(const std::string& path, const HttpCaller&)> admit;
  size_t connections = 0;  // the most that the HTTP port takes
};

// It must outlive the HTTP server. Thread-safe.
class Console : public HttpApplication {
 public:
  static std::unique_ptr<Console> Create(ConsoleOptions options);

  // The address of this broker's gRPC port.
  virtual void SetOwnAddress(std::string address) = 0;
  // Refuses further calls, and makes the HTTP server's threads give up those under way.
  virtual void Stop() = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_H_
