#include "server/listeners/http/http_server.h"

#include <httplib.h>
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/listeners/http/bounded_stream.h"
#include "server/listeners/http/http_exchange.h"
#include "server/net/acceptor.h"
#include "server/net/remote_address.h"

namespace varve::server {
namespace {

static_assert(kMaxHeadBytes == kMaxOpeningBytes);

// Workers take a connection only when its head has arrived, so slow senders occupy none of them.
bool IsWholeHead(std::string_view bytes) { return HeadSize(bytes) > 0; }

// The path and the query in the first line of a request.
std::string_view TargetInHead(std::string_view head) {
  head.remove_prefix(std::min(head.find(' '), head.size()));
  if (!head.empty()) head.remove_prefix(1);
  return head.substr(0, head.find_first_of(" \r\n"));
}

// The relay collects the head of a TLS connection, so a slow handshake occupies no worker either.
class HttpsConnection final : public RelayedConnection,
                              public std::enable_shared_from_this<HttpsConnection> {
 public:
  using Server = std::function<void(UniqueFd, HttpExchange)>;
  HttpsConnection(RelayClient client, std::function<void()> wake, Server serve)
      : RelayedConnection(std::move(client), std::move(wake)), serve_(std::move(serve)) {}

  [[nodiscard]] size_t Allowance() const override { return kMaxHeadBytes - head_.size(); }
  std::string Pass(std::string_view bytes) override {
    head_.append(bytes);
    return std::string(bytes);
  }
  [[nodiscard]] bool ReadyToServe() const override {
    return Allowance() == 0 || IsWholeHead(head_);
  }
  void Serve(UniqueFd socket) override {
    serve_(std::move(socket), {.caller = {client().address.host,
                                          client().tls,
                                          client().has_certificate,
                                          client().certificate_user,
                                          {},
                                          client().address.port},
                               .relayed = weak_from_this()});
  }

 private:
  const Server serve_;
  std::string head_;
};

// The library passes nothing but the request to its handler, which it calls on the same thread.
thread_local HttpExchange* current_http_exchange = nullptr;

// The library's server, for connections that were accepted elsewhere.
class BoundedServer final : public httplib::Server {
 public:
  // Returns the bytes of the response.
  std::string Respond(HttpExchange& exchange) {
    BoundedStream stream(exchange.transfer->socket.get(), exchange.head.text);
    bool closed = false;
    current_http_exchange = &exchange;
#ifdef CPPHTTPLIB_VERSION_NUM
    process_request(stream, "", 0, "", 0, /*close_connection=*/true, closed, nullptr);
#else
    process_request(stream, /*close_connection=*/true, closed, nullptr);
#endif
    current_http_exchange = nullptr;
    return stream.TakeOutput();
  }
};

void EndHttpConnection(int socket) {
  ::shutdown(socket, SHUT_WR);
  // Closing over unread bytes resets the connection, and the client may lose the answer.
  std::array<char, 4096> rest;
  for (int i = 0; i < 16 && ::recv(socket, rest.data(), rest.size(), MSG_DONTWAIT) > 0; ++i) {
  }
}

// Counts one more, unless there are `most` already.
bool TakeHttpPlace(std::atomic<size_t>& count, size_t most) {
  if (count.fetch_add(1) < most) return true;
  count.fetch_sub(1);
  return false;
}

HttpQuery QueryOf(const httplib::Request& request) {
  HttpQuery query;
  for (const auto& [name, value] : request.params) query.emplace(name, value);
  return query;
}

void CopyHeaders(const httplib::Request& request, HttpCaller& caller) {
  for (const auto& [name, value] : request.headers) {
    const auto [at, fresh] = caller.headers.emplace(absl::AsciiStrToLower(name), value);
    if (!fresh) at->second += "," + value;
  }
}

class HttpServerImpl final : public HttpServer {
 public:
  HttpServerImpl(HttpServerOptions options, std::map<std::string, HttpHandler> handlers)
      : options_(std::move(options)),
        handlers_(std::move(handlers)),
        transfers_(connections() / 4, options_.memory_bytes / 2, options_.memory_used),
        waiting_(SIZE_MAX, SIZE_MAX, std::make_shared<std::atomic<size_t>>(0)),
        workers_(static_cast<size_t>(options_.threads)),
        application_workers_(options_.application != nullptr ? kApplicationThreads : 1) {
    server_.set_payload_max_length(0);
    server_.set_pre_routing_handler(
        [this](const httplib::Request& request, httplib::Response& response) {
          Handle(request, *current_http_exchange, response);
          return httplib::Server::HandlerResponse::Handled;
        });
    // The library is always told to close, so it does that after the errors that it answers itself.
    server_.set_post_routing_handler([this](const httplib::Request&, httplib::Response& response) {
      if (!current_http_exchange->keep_alive) return;
      response.headers.erase("Connection");
      response.set_header("Keep-Alive", StrCat("timeout=", options_.idle_timeout.count()));
    });
  }
  ~HttpServerImpl() override {
    stopping_ = true;
    acceptor_.reset();
    waiting_.Stop();
    if (relay_ != nullptr) relay_->AwaitEmpty(kLastAnswersTime);
    relay_.reset();
    transfers_.Stop();
    probe_worker_.shutdown();
    workers_.shutdown();
    application_workers_.shutdown();
  }

  absl::Status Listen();
  [[nodiscard]] int port() const override { return acceptor_->port(); }

 private:
  static constexpr int kApplicationNiceness = 10;
  static constexpr std::chrono::milliseconds kLastAnswersTime{500};
  // For the body of an application's request, and again for its answer.
  static constexpr std::chrono::seconds kTransferTime{20};

  absl::Status StartRelay();
  [[nodiscard]] size_t connections() const {
    return options_.budget != nullptr ? options_.budget->limit() : 256;
  }
  HttpLane ChooseLane(const HttpExchange& exchange);
  void Begin(UniqueFd socket, HttpExchange exchange);
  void Enqueue(HttpExchange exchange);
  void Serve(HttpExchange exchange);
  void AwaitDeferred(HttpExchange exchange);
  void AfterResponse(const HttpExchange& exchange);
  bool KeepAlive(const HttpExchange& exchange);
  void Handle(const httplib::Request& request, HttpExchange& exchange, httplib::Response& response);
  void SendParts(const HttpExchange& exchange, std::shared_ptr<void> place);
  [[nodiscard]] HttpResponse Answer(const httplib::Request& request, HttpExchange& exchange) const;
  [[nodiscard]] HttpResponse AnswerPage(const httplib::Request& request,
                                        const HttpCaller& caller) const;
  [[nodiscard]] HttpResponse AnswerApplication(const httplib::Request& request,
                                               HttpExchange& exchange) const;
  static void Write(const HttpResponse& answer, httplib::Response& response);

  const HttpServerOptions options_;
  const std::map<std::string, HttpHandler> handlers_;
  std::atomic<size_t> kept_{0};  // connections that are kept alive, idle or not
  std::atomic<bool> stopping_{false};
  BoundedServer server_;
  SlowTransfers transfers_;
  // Idle connections, which `kept_` bounds, and deferred requests, which the application bounds.
  SlowTransfers waiting_;
  httplib::ThreadPool probe_worker_{1};  // also refuses the requests that find their lane full
  httplib::ThreadPool workers_;
  httplib::ThreadPool application_workers_;
  std::atomic<size_t> page_requests_{0}, application_requests_{0};  // served or waiting
  std::unique_ptr<Relay> relay_;                                    // null without TLS
  std::unique_ptr<Acceptor> acceptor_;
};

absl::Status HttpServerImpl::StartRelay() {
  const auto connect = [this](RelayClient client, std::function<void()> wake) {
    return std::make_shared<HttpsConnection>(std::move(client), std::move(wake),
                                             std::bind_front(&HttpServerImpl::Begin, this));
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
                                           .keep_spare_descriptor = true,
                                           .replace_oldest = true}));
  acceptor_->Start([this](int socket) {
    if (BeginsWithTls(socket)) {
      UniqueFd owned(socket);  // without TLS it is closed at once, so the client does not wait
      if (relay_ != nullptr) relay_->Add(std::move(owned));
      return;
    }
    const HostPort from = RemoteAddressOf(socket);
    if (options_.tls != nullptr && !options_.tls->accepts_plaintext())
      options_.tls->NoteRefusal("http", FormatHostPort(from.host, from.port), kPlaintextOnTlsPort);
    Begin(UniqueFd(socket), {.caller = {.address = from.host, .port = from.port}});
  });
  return absl::OkStatus();
}

// The lanes leave some of the port's connections to probes.
HttpLane HttpServerImpl::ChooseLane(const HttpExchange& exchange) {
  const std::string_view target = TargetInHead(exchange.head.text);
  if (options_.probes.contains(target)) return HttpLane::kProbes;
  if (options_.application == nullptr ||
      !options_.application->Owns(target.substr(0, target.find('?'))))
    return TakeHttpPlace(page_requests_, std::max<size_t>(connections() / 4, 4))
               ? HttpLane::kPages
               : HttpLane::kPagesBusy;
  // A modest body may overdraw the share, so that a flood of large ones cannot stop it.
  const size_t bytes = exchange.transfer->input.size(), share = options_.memory_bytes;
  const size_t overdraft = bytes <= share / 16 ? share / 2 : 0;
  const bool fits = bytes <= kMaxHeadBytes || options_.memory_used->load() <= share + overdraft;
  return fits && TakeHttpPlace(application_requests_,
                               std::min(kMaxApplicationRequests, connections() / 2))
             ? HttpLane::kApplication
             : HttpLane::kApplicationBusy;
}

void HttpServerImpl::Begin(UniqueFd socket, HttpExchange exchange) {
  exchange.transfer = std::make_shared<HttpTransfer>();
  HttpTransfer& transfer = *exchange.transfer;
  transfer.socket = std::move(socket);
  transfer.wanted = kMaxHeadBytes;
  transfer.Advance();
  exchange.TakeHead();
  Enqueue(std::move(exchange));
}

void HttpServerImpl::Enqueue(HttpExchange exchange) {
  const HttpLane lane = exchange.lane = ChooseLane(exchange);
  httplib::ThreadPool& pool = lane == HttpLane::kApplication ? application_workers_
                              : lane == HttpLane::kPages     ? workers_
                                                             : probe_worker_;
  pool.enqueue([this, queued = std::move(exchange)]() mutable { Serve(std::move(queued)); });
}

void HttpServerImpl::Serve(HttpExchange exchange) {
  // On Linux this applies to the calling thread alone. Converting JSON then yields to probes and to
  // the other listeners.
  if (exchange.lane == HttpLane::kApplication) ::setpriority(PRIO_PROCESS, 0, kApplicationNiceness);
  const std::shared_ptr<HttpTransfer> transfer = exchange.transfer;
  transfer->output = server_.Respond(exchange);
  transfer->sent = 0;
  if (exchange.deferred != nullptr) return AwaitDeferred(std::move(exchange));
  // An answer in parts keeps its place among the application's requests until it ends.
  if (exchange.stream != nullptr)
    return SendParts(exchange, {nullptr, [this](void*) { --application_requests_; }});
  if (exchange.lane == HttpLane::kApplication && !exchange.long_poll) --application_requests_;
  if (exchange.lane == HttpLane::kPages) --page_requests_;
  if (std::exchange(exchange.awaits_body, false)) {
    // Only the answer to "Expect: 100-continue" goes out now.
    transfer->output.resize(
        transfer->output.starts_with("HTTP/1.1 100") ? HeadSize(transfer->output) : 0);
    exchange.caller.headers.clear();
    return transfers_.Finish(transfer, kTransferTime, [this, exchange] { Enqueue(exchange); });
  }
  transfer->wanted = 0;
  exchange.make_answer = nullptr;  // It holds the memory of the reply.
  transfers_.Finish(transfer,
                    exchange.lane == HttpLane::kApplication ? kTransferTime : options_.deadline,
                    [this, exchange] { AfterResponse(exchange); });
}

void HttpServerImpl::AwaitDeferred(HttpExchange exchange) {
  const std::shared_ptr<DeferredAnswer> deferred = std::exchange(exchange.deferred, nullptr);
  if (exchange.long_poll) --application_requests_;
  if (deferred->on_hangup != nullptr)
    waiting_.Watch(exchange.transfer,
                   std::shared_ptr<SlowTransfers::Done>(deferred, &deferred->on_hangup));
  deferred->on_ready = [this, exchange](std::function<HttpResponse()> make) mutable {
    exchange.make_answer = std::move(make);
    application_workers_.enqueue([this, exchange]() mutable { Serve(std::move(exchange)); });
  };
}

void HttpServerImpl::AfterResponse(const HttpExchange& exchange) {
  if (!exchange.keep_alive || (exchange.stream != nullptr && exchange.stream->failed()))
    return EndHttpConnection(exchange.transfer->socket.get());
  waiting_.Finish(exchange.transfer, options_.idle_timeout,
                  [this, next = exchange.Next()]() mutable {
                    next.TakeHead();
                    Enqueue(std::move(next));
                  });
}

// Closing an idle connection to make room would break a request that is just being sent on it. So a
// connection keeps its place, and one that finds none is told to close.
bool HttpServerImpl::KeepAlive(const HttpExchange& exchange) {
  if (!exchange.head.persistent || !exchange.read_to_end || stopping_) return false;
  std::shared_ptr<void>& kept = exchange.transfer->kept;
  if (kept == nullptr && TakeHttpPlace(kept_, connections() / 4))
    kept = {this, [this](void*) { --kept_; }};
  return kept != nullptr;
}

// Each part waits for a thread anew, so a long answer takes turns with the other requests.
void HttpServerImpl::SendParts(const HttpExchange& exchange, std::shared_ptr<void> place) {
  ::setpriority(PRIO_PROCESS, 0, kApplicationNiceness);
  HttpTransfer& transfer = *exchange.transfer;
  transfer.output = exchange.stream->Next();
  transfer.sent = transfer.wanted = 0;
  transfers_.Finish(exchange.transfer, kTransferTime, [this, exchange, place = std::move(place)] {
    if (exchange.stream->ended()) return AfterResponse(exchange);
    application_workers_.enqueue([this, exchange, place] { SendParts(exchange, place); });
  });
}

void HttpServerImpl::Handle(const httplib::Request& request, HttpExchange& exchange,
                            httplib::Response& response) {
  HttpResponse answer = Answer(request, exchange);
  exchange.keep_alive = KeepAlive(exchange);
  if (!answer.next_part) return Write(answer, response);
  exchange.stream = std::make_shared<ResponseStream>(std::move(answer), request.method,
                                                     request.version, exchange.keep_alive);
}

HttpResponse HttpServerImpl::Answer(const httplib::Request& request, HttpExchange& exchange) const {
  if (exchange.make_answer) return exchange.make_answer();
  if (!exchange.caller.tls && options_.tls != nullptr && !options_.tls->accepts_plaintext())
    return {.status = 400,
            .body = "this port requires TLS, and the request was plaintext; use https://\n"};
  if (exchange.head.too_large)
    return {.status = 431,
            .body = "a request's head may have 8 KiB, and 24 KiB with its Authorization header\n"};
  if (exchange.lane == HttpLane::kApplicationBusy) return options_.application->Busy(request.path);
  if (exchange.lane == HttpLane::kPagesBusy)
    return {.status = 503, .body = "too many requests are waiting; try again\n"};
  CopyHeaders(request, exchange.caller);
  if (const auto& login = exchange.head.authorization)
    exchange.caller.headers["authorization"] = *login;
  return exchange.lane == HttpLane::kApplication ? AnswerApplication(request, exchange)
                                                 : AnswerPage(request, exchange.caller);
}

HttpResponse HttpServerImpl::AnswerApplication(const httplib::Request& request,
                                               HttpExchange& exchange) const {
  return options_.application->Answer(
      {request.method, request.path, QueryOf(request), exchange.caller,
       std::bind_front(&HttpExchange::ReadBody, &exchange), request.target,
       std::bind_front(&HttpExchange::Defer, &exchange),
       std::bind_front(&HttpExchange::ReadChunkedBody, &exchange)});
}

HttpResponse HttpServerImpl::AnswerPage(const httplib::Request& request,
                                        const HttpCaller& caller) const {
  if (request.method != "GET" && request.method != "HEAD")
    return {.status = 405, .body = "only GET is allowed here\n"};
  if (request.has_header("Transfer-Encoding") ||
      request.get_header_value("Content-Length").find_first_not_of('0') != std::string::npos)
    return {.status = 400, .body = "a request here has no body\n"};
  const auto found = handlers_.find(request.path);
  if (found == handlers_.end()) {
    HttpResponse answer{.status = 404, .body = "not found; there are:\n"};
    for (const auto& [path, handler] : handlers_) answer.body += path + "\n";
    return answer;
  }
  if (options_.check_access)
    if (auto refusal = options_.check_access(found->first, caller)) return *std::move(refusal);
  return found->second(QueryOf(request));
}

void HttpServerImpl::Write(const HttpResponse& answer, httplib::Response& response) {
  response.status = answer.status;
  response.set_content(answer.body, answer.content_type);
  response.set_header("Cache-Control", "no-store");
  response.set_header("X-Content-Type-Options", "nosniff");
  for (const auto& [name, value] : answer.headers) response.set_header(name, value);
  if (answer.status == 405 && !response.has_header("Allow"))
    response.set_header("Allow", "GET, HEAD");
  if (answer.status == 401 && !response.has_header("WWW-Authenticate"))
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
