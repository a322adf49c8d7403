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
#include "server/net/remote_address.h"
#include "server/tls/relay.h"

namespace varve::server {
namespace {

constexpr size_t kMaxHeadBytes = 8192;

// Workers take a connection only when its head has arrived, so slow senders occupy none of them.
bool IsWholeHead(std::string_view bytes) {
  return bytes.find("\n\r\n") != std::string_view::npos ||
         bytes.find("\n\n") != std::string_view::npos;
}

// The relay collects the head of a TLS connection, so a slow handshake occupies no worker either.
class HttpsConnection final : public RelayedConnection {
 public:
  using Server = std::function<void(int socket, HttpCaller)>;
  HttpsConnection(RelayClient client, std::function<void()> wake, Server serve)
      : RelayedConnection(std::move(client), std::move(wake)), serve_(std::move(serve)) {}

  [[nodiscard]] size_t Allowance() const override { return kMaxHeadBytes - head_.size(); }
  void Count(std::string_view bytes) override { head_.append(bytes); }
  [[nodiscard]] bool ReadyToServe() const override {
    return Allowance() == 0 || IsWholeHead(head_);
  }
  void Serve(UniqueFd socket) override {
    serve_(socket.Release(), {client().address.host, client().tls, client().has_certificate,
                              client().certificate_user});
  }

 private:
  const Server serve_;
  std::string head_;
};

// The library passes nothing but the request to its handler, which it calls on the same thread.
thread_local const HttpCaller* current_http_caller = nullptr;

// The library's server, for connections that were accepted elsewhere.
class BoundedServer final : public httplib::Server {
 public:
  // Answers one request, and closes the socket.
  void Serve(int socket, const HttpCaller& caller, std::chrono::steady_clock::time_point deadline) {
    ::fcntl(socket, F_SETFL, ::fcntl(socket, F_GETFL) & ~O_NONBLOCK);
    BoundedStream stream(
        socket, kMaxHeadBytes,
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()));
    bool closed = false;
    current_http_caller = &caller;
    process_request(stream, /*close_connection=*/true, closed, nullptr);
    current_http_caller = nullptr;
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
  HttpServerImpl(HttpServerOptions options, std::map<std::string, HttpHandler> handlers)
      : options_(std::move(options)),
        handlers_(std::move(handlers)),
        workers_(static_cast<size_t>(options_.threads)) {
    server_.set_payload_max_length(0);
    server_.set_pre_routing_handler(
        [this](const httplib::Request& request, httplib::Response& response) {
          Write(Answer(request, *current_http_caller), response);
          return httplib::Server::HandlerResponse::Handled;
        });
  }
  ~HttpServerImpl() override {
    acceptor_.reset();
    if (relay_ != nullptr) relay_->AwaitEmpty(kLastAnswersTime);
    relay_.reset();
    workers_.shutdown();
  }

  absl::Status Listen();
  [[nodiscard]] int port() const override { return acceptor_->port(); }

 private:
  static constexpr std::chrono::milliseconds kLastAnswersTime{500};

  absl::Status StartRelay();
  void Enqueue(int socket, HttpCaller caller) {
    workers_.enqueue([this, socket, caller = std::move(caller),
                      deadline = std::chrono::steady_clock::now() + options_.deadline] {
      server_.Serve(socket, caller, deadline);
    });
  }
  [[nodiscard]] HttpResponse Answer(const httplib::Request& request, HttpCaller caller) const;
  static void Write(const HttpResponse& answer, httplib::Response& response);

  const HttpServerOptions options_;
  const std::map<std::string, HttpHandler> handlers_;
  BoundedServer server_;
  httplib::ThreadPool workers_;   // the connection budget bounds its queue
  std::unique_ptr<Relay> relay_;  // null without TLS
  std::unique_ptr<Acceptor> acceptor_;
};

absl::Status HttpServerImpl::StartRelay() {
  const auto connect = [this](RelayClient client, std::function<void()> wake) {
    return std::make_shared<HttpsConnection>(std::move(client), std::move(wake),
                                             std::bind_front(&HttpServerImpl::Enqueue, this));
  };
  VARVE_ASSIGN_OR_RETURN(relay_, Relay::Start({.name = "http",
                                               .tls = options_.tls,
                                               .port = TlsPort::kHttp,
                                               .timeout = 2 * options_.deadline,
                                               .connect = connect}));
  return absl::OkStatus();
}

absl::Status HttpServerImpl::Listen() {
  if (options_.tls != nullptr) VARVE_RETURN_IF_ERROR(StartRelay());
  const auto is_opening = [](std::string_view bytes) {
    return BeginsWithTls(bytes) || IsWholeHead(bytes);
  };
  VARVE_ASSIGN_OR_RETURN(acceptor_,
                         Acceptor::Listen({.name = "http",
                                           .address = FormatHostPort(options_.host, options_.port),
                                           .budget = options_.budget,
                                           .is_opening = is_opening,
                                           .opening_timeout = options_.deadline,
                                           .keep_spare_descriptor = true}));
  acceptor_->Start([this](int socket) {
    if (BeginsWithTls(socket)) {
      UniqueFd owned(socket);  // without TLS it is closed at once, so the client does not wait
      if (relay_ != nullptr) relay_->Add(std::move(owned));
      return;
    }
    const HostPort from = RemoteAddressOf(socket);
    if (options_.tls != nullptr && !options_.tls->accepts_plaintext())
      options_.tls->NoteRefusal("http", FormatHostPort(from.host, from.port), kPlaintextOnTlsPort);
    Enqueue(socket, {.address = from.host});
  });
  return absl::OkStatus();
}

HttpResponse HttpServerImpl::Answer(const httplib::Request& request, HttpCaller caller) const {
  if (!caller.tls && options_.tls != nullptr && !options_.tls->accepts_plaintext())
    return {.status = 400,
            .body = "this port requires TLS, and the request was plaintext; use https://\n"};
  if (request.method != "GET" && request.method != "HEAD")
    return {.status = 405, .body = "only GET is allowed here\n"};
  if (request.has_header("Transfer-Encoding") ||
      request.get_header_value("Content-Length", 0).find_first_not_of('0') != std::string::npos)
    return {.status = 400, .body = "a request here has no body\n"};
  const auto found = handlers_.find(request.path);
  if (found == handlers_.end()) {
    HttpResponse answer{.status = 404, .body = "not found; there are:\n"};
    for (const auto& [path, handler] : handlers_) answer.body += path + "\n";
    return answer;
  }
  if (request.has_header("Authorization"))
    caller.authorization = request.get_header_value("Authorization", 0);
  if (options_.check_access)
    if (auto refusal = options_.check_access(found->first, caller)) return *std::move(refusal);
  HttpQuery query;
  for (const auto& [name, value] : request.params) query.emplace(name, value);
  return found->second(query);
}

void HttpServerImpl::Write(const HttpResponse& answer, httplib::Response& response) {
  response.status = answer.status;
  response.set_content(answer.body, answer.content_type);
  response.set_header("Cache-Control", "no-store");
  response.set_header("X-Content-Type-Options", "nosniff");
  if (answer.status == 405) response.set_header("Allow", "GET, HEAD");
  if (answer.status == 401)
    response.set_header("WWW-Authenticate", R"(Basic realm="varve", charset="UTF-8")");
}

}  // namespace

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(
    HttpServerOptions options, std::map<std::string, HttpHandler> handlers) {
  auto server = std::make_unique<HttpServerImpl>(std::move(options), std::move(handlers));
  VARVE_RETURN_IF_ERROR(server->Listen());
  return server;
}

}  // namespace varve::server
