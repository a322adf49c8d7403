#include "server/listeners/http/http_server.h"

#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <exception>
#include <string_view>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/listeners/http/http_exchange.h"
#include "server/listeners/http/http_workers.h"
#include "server/listeners/http/request_target.h"
#include "server/net/acceptor.h"
#include "server/net/remote_address.h"

namespace varve::server {
namespace {

static_assert(kMaxHeadBytes == kMaxOpeningBytes);

// Workers take a connection only when its head has arrived, so slow senders occupy none of them.
bool IsWholeHead(std::string_view bytes) { return HeadSize(bytes) > 0; }

// The relay collects the head of a TLS connection, so a slow handshake occupies no worker either.
class HttpsConnection final : public RelayedConnection,
                              public std::enable_shared_from_this<HttpsConnection> {
 public:
  using Server = std::function<void(UniqueFd, HttpExchange)>;
  HttpsConnection(RelayClient client, std::function<void()> wake, Server serve)
      : RelayedConnection(std::move(client), std::move(wake)), serve_(std::move(serve)) {}

  [[nodiscard]] size_t Allowance() const override { return kMaxHeadBytes - head_.size(); }
  RelayStep Pass(std::string_view bytes) override {
    head_.append(bytes);
    return {.to_library = std::string(bytes)};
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

// Counts one more, unless there are `most` already.
bool TakeHttpPlace(std::atomic<size_t>& count, size_t most) {
  if (count.fetch_add(1) < most) return true;
  count.fetch_sub(1);
  return false;
}

class HttpServerImpl final : public HttpServer {
 public:
  HttpServerImpl(HttpServerOptions options, std::map<std::string, HttpHandler> handlers)
      : options_(std::move(options)),
        handlers_(std::move(handlers)),
        transfers_(connections() / 4, options_.memory_bytes / 2, options_.memory_used),
        waiting_(SIZE_MAX, SIZE_MAX, std::make_shared<std::atomic<size_t>>(0)),
        closing_(connections() / 4, SIZE_MAX, std::make_shared<std::atomic<size_t>>(0)),
        workers_(static_cast<size_t>(options_.threads)),
        application_workers_(options_.application != nullptr ? kApplicationThreads : 1) {}
  ~HttpServerImpl() override {
    stopping_ = true;
    acceptor_.reset();
    waiting_.Stop();
    if (relay_ != nullptr) relay_->AwaitEmpty(kLastAnswersTime);
    relay_.reset();
    transfers_.Stop();
    probe_worker_.Stop();
    workers_.Stop();
    application_workers_.Stop();
  }

  absl::Status Listen();
  [[nodiscard]] int port() const override { return acceptor_->port(); }

 private:
  static constexpr int kApplicationNiceness = 10;
  static constexpr std::chrono::milliseconds kLastAnswersTime{500};
  // For the body of an application's request, and again for its answer.
  static constexpr std::chrono::seconds kTransferTime{20};
  // For a client to finish sending a refused request. Many read the response only after that.
  static constexpr std::chrono::seconds kLingerTime{10};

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
  void Respond(HttpExchange& exchange);
  void SendParts(const HttpExchange& exchange, std::shared_ptr<void> place);
  [[nodiscard]] HttpResponse Answer(HttpExchange& exchange) const;
  [[nodiscard]] HttpResponse AnswerPage(const RequestHead& head, const HttpCaller& caller) const;
  [[nodiscard]] HttpResponse AnswerApplication(HttpExchange& exchange) const;

  const HttpServerOptions options_;
  const std::map<std::string, HttpHandler> handlers_;
  std::atomic<size_t> kept_{0};  // connections that are kept alive, idle or not
  std::atomic<bool> stopping_{false};
  SlowTransfers transfers_;
  // Idle connections, which `kept_` bounds, and deferred requests, which the application bounds.
  SlowTransfers waiting_;
  SlowTransfers closing_;        // connections whose last response has been sent
  HttpWorkers probe_worker_{1};  // also refuses the requests that find their lane full
  HttpWorkers workers_;
  HttpWorkers application_workers_;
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
                                               .connect = connect,
                                               .linger = kLingerTime}));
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
  const std::string_view target = exchange.head.target;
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
  HttpWorkers& pool = lane == HttpLane::kApplication ? application_workers_
                      : lane == HttpLane::kPages     ? workers_
                                                     : probe_worker_;
  pool.Post([this, queued = std::move(exchange)]() mutable { Serve(std::move(queued)); });
}

void HttpServerImpl::Serve(HttpExchange exchange) {
  // On Linux this applies to the calling thread alone. Converting JSON then yields to probes and to
  // the other listeners.
  if (exchange.lane == HttpLane::kApplication) ::setpriority(PRIO_PROCESS, 0, kApplicationNiceness);
  const std::shared_ptr<HttpTransfer> transfer = exchange.transfer;
  Respond(exchange);
  if (exchange.deferred != nullptr) return AwaitDeferred(std::move(exchange));
  // An answer in parts keeps its place among the application's requests until it ends.
  if (exchange.stream != nullptr)
    return SendParts(exchange, {nullptr, [this](void*) { --application_requests_; }});
  if (exchange.lane == HttpLane::kApplication && !exchange.long_poll) --application_requests_;
  if (exchange.lane == HttpLane::kPages) --page_requests_;
  if (std::exchange(exchange.awaits_body, false))
    return transfers_.Finish(transfer, kTransferTime, [this, exchange] { Enqueue(exchange); });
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
    application_workers_.Post([this, exchange]() mutable { Serve(std::move(exchange)); });
  };
}

void HttpServerImpl::AfterResponse(const HttpExchange& exchange) {
  if (!exchange.keep_alive || (exchange.stream != nullptr && exchange.stream->failed())) {
    exchange.transfer->BeginClosing();
    return closing_.Finish(exchange.transfer, kLingerTime, [] {});
  }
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
  // A probe from a shell script reads until the connection closes.
  if (options_.probes.contains(DecodedPath(exchange.head.target))) return false;
  std::shared_ptr<void>& kept = exchange.transfer->kept;
  if (kept == nullptr && TakeHttpPlace(kept_, connections() / 4))
    kept = {this, [this](void*) { --kept_; }};
  return kept != nullptr;
}

// Each part waits for a thread anew, so a long answer takes turns with the other requests.
void HttpServerImpl::SendParts(const HttpExchange& exchange, std::shared_ptr<void> place) {
  ::setpriority(PRIO_PROCESS, 0, kApplicationNiceness);
  HttpTransfer& transfer = *exchange.transfer;
  transfer.Write(exchange.stream->Next());
  transfer.wanted = 0;
  transfers_.Finish(exchange.transfer, kTransferTime, [this, exchange, place = std::move(place)] {
    if (exchange.stream->ended()) return AfterResponse(exchange);
    application_workers_.Post([this, exchange, place] { SendParts(exchange, place); });
  });
}

// Sets the transfer's output or the exchange's stream, unless the answer has to wait.
void HttpServerImpl::Respond(HttpExchange& exchange) {
  HttpResponse answer;
  try {
    answer = Answer(exchange);
  } catch (const std::exception& error) {
    answer = {.status = 500, .body = StrCat("the request failed: ", error.what(), "\n")};
  }
  // It precedes a refusal too, because Java 17's client would otherwise wait for ever.
  if (std::exchange(exchange.head.expects_continue, false))
    exchange.transfer->Write(std::string(kContinueResponse));
  if (exchange.awaits_body || exchange.deferred != nullptr) return;
  exchange.keep_alive = KeepAlive(exchange);
  const KeepAliveTime idle = exchange.keep_alive ? options_.idle_timeout : KeepAliveTime();
  if (answer.next_part)
    exchange.stream = std::make_shared<ResponseStream>(std::move(answer), exchange.head, idle);
  else
    exchange.transfer->Write(WholeResponse(std::move(answer), exchange.head, idle));
}

HttpResponse HttpServerImpl::Answer(HttpExchange& exchange) const {
  if (exchange.make_answer) return exchange.make_answer();
  if (!exchange.caller.tls && options_.tls != nullptr && !options_.tls->accepts_plaintext())
    return {.status = 400,
            .body = "this port requires TLS, and the request was plaintext; use https://\n"};
  if (const auto& refusal = exchange.head.refusal)
    return {.status = refusal->status, .body = refusal->cause + "\n"};
  if (exchange.lane == HttpLane::kApplicationBusy)
    return options_.application->Busy(DecodedPath(exchange.head.target));
  if (exchange.lane == HttpLane::kPagesBusy)
    return {.status = 503, .body = "too many requests are waiting; try again\n"};
  return exchange.lane == HttpLane::kApplication ? AnswerApplication(exchange)
                                                 : AnswerPage(exchange.head, exchange.caller);
}

HttpResponse HttpServerImpl::AnswerApplication(HttpExchange& exchange) const {
  const RequestHead& head = exchange.head;
  return options_.application->Answer(
      {head.method, DecodedPath(head.target), DecodedQuery(head.target), exchange.caller,
       std::bind_front(&HttpExchange::ReadBody, &exchange), head.target,
       std::bind_front(&HttpExchange::Defer, &exchange),
       std::bind_front(&HttpExchange::ReadChunkedBody, &exchange)});
}

HttpResponse HttpServerImpl::AnswerPage(const RequestHead& head, const HttpCaller& caller) const {
  if (head.method != "GET" && head.method != "HEAD")
    return {.status = 405, .body = "only GET is allowed here\n"};
  if (head.chunked || head.content_length > 0)
    return {.status = 400, .body = "a request here has no body\n"};
  const auto found = handlers_.find(DecodedPath(head.target));
  if (found == handlers_.end()) {
    HttpResponse answer{.status = 404, .body = "not found; there are:\n"};
    for (const auto& [path, handler] : handlers_) answer.body += path + "\n";
    return answer;
  }
  if (options_.check_access)
    if (auto refusal = options_.check_access(found->first, caller)) return *std::move(refusal);
  return found->second(DecodedQuery(head.target));
}

}  // namespace

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(
    HttpServerOptions options, std::map<std::string, HttpHandler> handlers) {
  auto server = std::make_unique<HttpServerImpl>(std::move(options), std::move(handlers));
  VARVE_RETURN_IF_ERROR(server->Listen());
  return server;
}

}  // namespace varve::server
