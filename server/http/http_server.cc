#include "server/http/http_server.h"

#include <fcntl.h>
#include <httplib.h>

#include <array>
#include <string_view>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/http/bounded_stream.h"
#include "server/net/acceptor.h"

namespace varve::server {
namespace {

constexpr size_t kMaxHeadBytes = 8192;

// Workers take a connection only when its head has arrived, so slow senders occupy none of them.
bool IsWholeHead(std::string_view bytes) {
  return bytes.find("\n\r\n") != std::string_view::npos ||
         bytes.find("\n\n") != std::string_view::npos;
}

// The library's server, for connections that were accepted elsewhere.
class BoundedServer final : public httplib::Server {
 public:
  // Answers one request, and closes the socket.
  void Serve(int socket, std::chrono::steady_clock::time_point deadline) {
    ::fcntl(socket, F_SETFL, ::fcntl(socket, F_GETFL) & ~O_NONBLOCK);
    BoundedStream stream(
        socket, kMaxHeadBytes,
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()));
    bool closed = false;
    process_request(stream, /*close_connection=*/true, closed, nullptr);
    ::shutdown(socket, SHUT_WR);
    // Closing over unread bytes resets the connection, and the client may lose the answer.
    std::array<char, 4096> rest;
    for (int i = 0; i < 16 && ::recv(socket, rest.data(), rest.size(), MSG_DONTWAIT) > 0; ++i) {
    }
    ::close(socket);
  }
};

class HttpServerImpl final : public HttpServer {
 public:
  explicit HttpServerImpl(const HttpServerOptions& options)
      : workers_(static_cast<size_t>(options.threads)) {
    server_.set_payload_max_length(0);
  }
  ~HttpServerImpl() override {
    acceptor_.reset();
    workers_.shutdown();
  }

  void Route(std::map<std::string, HttpHandler> handlers) {
    server_.set_pre_routing_handler(
        [handlers = std::move(handlers)](const httplib::Request& request,
                                         httplib::Response& response) {
          Answer(handlers, request, response);
          return httplib::Server::HandlerResponse::Handled;
        });
  }
  absl::Status Listen(const HttpServerOptions& options) {
    VARVE_ASSIGN_OR_RETURN(acceptor_,
                           Acceptor::Listen({.name = "http",
                                             .address = FormatHostPort(options.host, options.port),
                                             .budget = options.budget,
                                             .is_opening = IsWholeHead,
                                             .opening_timeout = options.deadline,
                                             .keep_spare_descriptor = true}));
    acceptor_->Start([this, allowed = options.deadline](int socket) {
      workers_.enqueue([this, socket, deadline = std::chrono::steady_clock::now() + allowed] {
        server_.Serve(socket, deadline);
      });
    });
    return absl::OkStatus();
  }
  [[nodiscard]] int port() const override { return acceptor_->port(); }

 private:
  static void Answer(const std::map<std::string, HttpHandler>& handlers,
                     const httplib::Request& request, httplib::Response& response) {
    HttpResponse answer;
    const auto found = handlers.find(request.path);
    if (request.method != "GET" && request.method != "HEAD") {
      answer = {.status = 405, .body = "only GET is allowed here\n"};
      response.set_header("Allow", "GET, HEAD");
    } else if (request.has_header("Transfer-Encoding") ||
               request.get_header_value("Content-Length", 0).find_first_not_of('0') !=
                   std::string::npos) {
      answer = {.status = 400, .body = "a request here has no body\n"};
    } else if (found == handlers.end()) {
      answer = {.status = 404, .body = "not found; there are:\n"};
      for (const auto& [path, handler] : handlers) answer.body += path + "\n";
    } else {
      HttpQuery query;
      for (const auto& [name, value] : request.params) query.emplace(name, value);
      answer = found->second(query);
    }
    response.status = answer.status;
    response.set_content(answer.body, answer.content_type);
    response.set_header("Cache-Control", "no-store");
    response.set_header("X-Content-Type-Options", "nosniff");
  }

  BoundedServer server_;
  httplib::ThreadPool workers_;  // the connection budget bounds its queue
  std::unique_ptr<Acceptor> acceptor_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(
    HttpServerOptions options, std::map<std::string, HttpHandler> handlers) {
  auto server = std::make_unique<HttpServerImpl>(options);
  server->Route(std::move(handlers));
  VARVE_RETURN_IF_ERROR(server->Listen(options));
  return server;
}

}  // namespace varve::server
