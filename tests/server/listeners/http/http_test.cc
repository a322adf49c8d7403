#include "server/listeners/http/http_server.h"

#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <stdexcept>
#include <vector>

#include "common/base/error.h"
#include "common/base/strings.h"
#include "common/base/units.h"
#include "server/listeners/http/http_application.h"
#include "server/net/listening_socket.h"

namespace varve::server {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

class Client {
 public:
  explicit Client(int port) : fd_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_port = htons(static_cast<uint16_t>(port));
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(fd_, reinterpret_cast<sockaddr*>(&to), sizeof(to)), 0);
  }
  ~Client() { ::close(fd_); }
  // False when the server closed.
  bool Send(const std::string& bytes) {
    return ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL) ==
           static_cast<ssize_t>(bytes.size());
  }
  std::string ReadAll() {
    std::string all;
    char block[4096];
    for (ssize_t n; (n = ::recv(fd_, block, sizeof(block), 0)) > 0;)
      all.append(block, static_cast<size_t>(n));
    return all;
  }
  // Reads up to the end of `last`, or of the connection.
  std::string ReadThrough(std::string_view last) {
    std::string all;
    for (char c = 0; !all.ends_with(last) && ::recv(fd_, &c, 1, 0) == 1;) all += c;
    return all;
  }
  void EndSending() { ::shutdown(fd_, SHUT_WR); }

 private:
  int fd_;
};

class Http : public testing::Test {
 protected:
  void Start(std::chrono::milliseconds deadline = std::chrono::milliseconds(5000)) {
    auto server = HttpServer::Start(
        {.host = "127.0.0.1", .port = 0, .threads = 2, .deadline = deadline},
        {{"/hello",
          [this](const HttpQuery& query) {
            ++calls_;
            const auto name = query.find("name");
            return HttpResponse{.body = "hello " + (name == query.end() ? "" : name->second)};
          }},
         {"/sick", [](const HttpQuery&) { return HttpResponse{.status = 503, .body = "sick\n"}; }},
         {"/throws", [](const HttpQuery&) -> HttpResponse { throw std::runtime_error("oops"); }},
         {"/large",
          [](const HttpQuery&) { return HttpResponse{.body = std::string(1 << 20, 'x')}; }}});
    ASSERT_TRUE(server.ok()) << server.status();
    server_ = std::move(*server);
  }
  std::string Ask(const std::string& request) {
    Client client(server_->port());
    client.Send(request);
    client.EndSending();
    return client.ReadAll();
  }
  std::atomic<int> calls_{0};
  std::unique_ptr<HttpServer> server_;
};

TEST_F(Http, AnswersByPathWithQuery) {
  Start();
  const std::string answer = Ask("GET /hello?name=a%20b HTTP/1.1\r\nHost: x\r\n\r\n");
  EXPECT_THAT(answer, StartsWith("HTTP/1.1 200"));
  EXPECT_THAT(answer, HasSubstr("hello a b"));
  EXPECT_THAT(Ask("GET /sick HTTP/1.1\r\n\r\n"), StartsWith("HTTP/1.1 503"));
}

TEST_F(Http, AnExceptionFailsOnlyItsRequest) {
  Start();
  EXPECT_THAT(Ask("GET /throws HTTP/1.1\r\n\r\n"), StartsWith("HTTP/1.1 500"));
  EXPECT_THAT(Ask("GET /hello HTTP/1.1\r\n\r\n"), StartsWith("HTTP/1.1 200"));
}

TEST_F(Http, UnknownPathListsWhatThereIs) {
  Start();
  const std::string answer = Ask("GET /nope HTTP/1.1\r\n\r\n");
  EXPECT_THAT(answer, StartsWith("HTTP/1.1 404"));
  EXPECT_THAT(answer, HasSubstr("/hello\n"));
}

TEST_F(Http, LargeAnswersArriveWhole) {
  Start();
  const std::string answer = Ask("GET /large HTTP/1.1\r\n\r\n");
  EXPECT_EQ(answer.size() - answer.find("\r\n\r\n") - 4, size_t{1} << 20);
}

TEST_F(Http, RangesAreIgnored) {
  Start();
  std::string ranges = "0-";
  while (ranges.size() < 7000) ranges += ",0-";
  for (const std::string& wanted : {ranges, std::string("5-2"), std::string("9999999-")}) {
    const std::string answer = Ask("GET /large HTTP/1.1\r\nrAnGe: bytes=" + wanted + "\r\n\r\n");
    EXPECT_THAT(answer.substr(0, 12), "HTTP/1.1 200");
    EXPECT_EQ(answer.size() - answer.find("\r\n\r\n") - 4, size_t{1} << 20);
  }
}

TEST_F(Http, GzipIsTheOnlyCompression) {
  Start();
  EXPECT_THAT(Ask("GET /large HTTP/1.1\r\nAccept-Encoding: br, gzip\r\n\r\n").substr(0, 300),
              testing::Not(HasSubstr("Content-Encoding: br")));
  EXPECT_THAT(Ask("GET /large HTTP/1.1\r\nAccept-Encoding: br\r\n\r\n").substr(0, 300),
              testing::Not(HasSubstr("Content-Encoding")));
}

TEST_F(Http, OnlyGetWithoutBody) {
  Start();
  for (const char* method : {"POST", "PUT", "DELETE", "PATCH", "OPTIONS"})
    EXPECT_THAT(Ask(std::string(method) + " /hello HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc"),
                StartsWith("HTTP/1.1 405"))
        << method;
  EXPECT_THAT(Ask("GET /hello HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc"),
              StartsWith("HTTP/1.1 400"));
  EXPECT_THAT(Ask("GET /hello HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n"),
              StartsWith("HTTP/1.1 400"));
  EXPECT_EQ(calls_, 0);
}

TEST_F(Http, HeadsBeyondEightKibibytesAreNotServed) {
  Start();
  std::string many = "GET /hello HTTP/1.1\r\n";
  while (many.size() < 9000) many += "A: b\r\n";
  const std::string line = "GET /hello HTTP/1.1\r\nA: " + std::string(20000, 'b') + "\r\n\r\n";
  for (const std::string& request :
       {many + "\r\n", line, "GET /" + std::string(20000, 'a') + " HTTP/1.1\r\n\r\n"})
    EXPECT_THAT(Ask(request), StartsWith("HTTP/1.1 431"));
  EXPECT_EQ(calls_, 0);
  EXPECT_THAT(Ask("GET /hello HTTP/1.1\r\nauthorization: " + std::string(15000, 'a') + "\r\n\r\n"),
              HasSubstr(" 200 "));
}

TEST_F(Http, GarbageIsRefusedAndHarmsNobody) {
  Start();
  for (const std::string& bytes :
       {std::string("\r\n\r\n"), std::string("\0\0\0\0\r\n\r\n", 8), std::string("GET\r\n\r\n"),
        std::string("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        std::string("GET /hello HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n")})
    EXPECT_THAT(Ask(bytes), testing::Not(HasSubstr(" 200 ")));
  EXPECT_THAT(Ask("GET /hello HTTP/1.1\r\n\r\n"), HasSubstr(" 200 "));
}

TEST_F(Http, SilentClientsAreCutAtTheDeadlineAndOthersAreServed) {
  Start(std::chrono::milliseconds(100));
  // More of them than threads, one in the middle of its head.
  Client a(server_->port()), b(server_->port()), c(server_->port());
  c.Send("GET /hello HT");
  EXPECT_THAT(Ask("GET /hello HTTP/1.1\r\n\r\n"), HasSubstr(" 200 "));
  EXPECT_THAT(c.ReadAll(), testing::Not(HasSubstr(" 200 ")));
}

TEST_F(Http, ClientsThatStopInTheirHeadOccupyNoThread) {
  Start(std::chrono::hours(1));
  Client a(server_->port()), b(server_->port()), c(server_->port());
  for (Client* client : {&a, &b, &c}) client->Send("GET /hello HTTP/1.1\r\n");
  EXPECT_THAT(Ask("GET /hello HTTP/1.1\r\n\r\n"), HasSubstr(" 200 "));
  c.Send("Connection: close\r\n\r\n");
  EXPECT_THAT(c.ReadAll(), HasSubstr(" 200 "));
}

TEST_F(Http, PortInUseIsNamed) {
  Start();
  const auto second = HttpServer::Start({.host = "127.0.0.1", .port = server_->port()}, {});
  EXPECT_EQ(ReasonOf(second.status()), Reason::ADDRESS_IN_USE) << second.status();
  const absl::Status probe = ProbeAddress("127.0.0.1", server_->port());
  EXPECT_EQ(ReasonOf(probe), Reason::ADDRESS_IN_USE) << probe;
  EXPECT_EQ(ReasonOf(ProbeAddress("192.0.2.1", 9)), Reason::INVALID_CONFIG);
  const int port = server_->port();
  server_.reset();
  EXPECT_TRUE(ProbeAddress("127.0.0.1", port).ok());
}

// Answers /app/echo with "<LOGIN|BODY>", /app/parts and /app/broken in parts, and other paths
// without reading the body.
class EchoApplication final : public HttpApplication {
 public:
  [[nodiscard]] bool Owns(std::string_view path) const override {
    return path.starts_with("/app/");
  }
  [[nodiscard]] HttpResponse Busy(std::string_view) const override {
    return {.status = 429, .body = "<busy>"};
  }
  HttpResponse Answer(const HttpRequest& request) override {
    if (request.path == "/app/parts")
      return {.body = "<part>", .next_part = [] { return std::string(); }};
    if (request.path == "/app/broken")
      return {.body = "<part>", .next_part = [] { return MakeError(Reason::INTERNAL, "broken"); }};
    if (request.path != "/app/echo") return {.status = 401, .body = "<refused>"};
    const uint64_t length = units::ParseCount(request.caller.Header("content-length")).value_or(0);
    const std::string body = request.caller.headers.contains("transfer-encoding")
                                 ? request.read_chunked_body(100).value_or("")
                                 : request.read_body(length).value_or("");
    return {.body = StrCat("<", request.caller.Header("authorization"), "|", body, ">")};
  }
};

class HttpKeepAlive : public testing::Test {
 protected:
  static constexpr char kEcho[] = "GET /app/echo HTTP/1.1\r\n\r\n";
  static constexpr size_t kShare = 1'000'000;

  // Returns the port. Two of its connections are kept alive.
  int Start(std::chrono::seconds idle_timeout = std::chrono::hours(1)) {
    server_ = HttpServer::Start(
                  {.host = "127.0.0.1",
                   .idle_timeout = idle_timeout,
                   .budget = std::make_shared<ConnectionBudget>(8),
                   .application = &application_,
                   .memory_bytes = kShare,
                   .memory_used = used_},
                  {{"/page", [](const HttpQuery&) { return HttpResponse{.body = "<page>"}; }}})
                  .value();
    return server_->port();
  }
  static std::string Ask(Client& client, const std::string& request) {
    client.Send(request);
    return client.ReadThrough(">");
  }

  EchoApplication application_;
  std::shared_ptr<std::atomic<size_t>> used_ = std::make_shared<std::atomic<size_t>>(0);
  std::unique_ptr<HttpServer> server_;
};

TEST_F(HttpKeepAlive, RequestsOfEveryKindFollowEachOtherAndShareNoLogin) {
  const std::vector<std::pair<std::string, std::string>> steps = {
      {"POST /app/echo HTTP/1.1\r\nAuthorization: ann\r\nContent-Length: 2\r\n\r\nab", "<ann|ab>"},
      {"\r\nGET /page HTTP/1.1\r\n\r\n", "<page>"},
      {"PUT /app/echo HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nc\r\n0\r\n\r\n", "<|c>"},
      {"POST /app/echo HTTP/1.1\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n"
       "HTTP2-Settings: AAEAAEAA\r\nContent-Length: 4\r\n\r\njava",
       "<|java>"},
      {"GET /app/parts HTTP/1.1\r\n\r\n", "<part>"},
      {"GET /app/other HTTP/1.1\r\n\r\n", "<refused>"},
      {"POST /app/echo HTTP/1.1\r\nContent-Length: 50000\r\n\r\n" + std::string(50000, 'x'), "xx>"},
      {kEcho, "<|>"}};
  Client client(Start());
  std::string pipelined;
  for (const auto& [request, body] : steps) {
    const std::string answer = Ask(client, request);
    EXPECT_THAT(answer, testing::EndsWith(body));
    EXPECT_THAT(answer, testing::Not(HasSubstr("Connection: close")));
    pipelined += request;
  }
  client.Send(pipelined);
  for (const auto& [request, body] : steps)
    EXPECT_THAT(client.ReadThrough(">"), testing::EndsWith(body));
}

TEST_F(HttpKeepAlive, NoRequestFollowsOneWhoseEndIsInDoubtOrThatAsksToClose) {
  const int port = Start();
  for (const std::string first :
       {"POST /app/other HTTP/1.1\r\nContent-Length: 22\r\n\r\n",
        "GET /page HTTP/1.1\r\nContent-Length: 22\r\n\r\n",
        "POST /app/other HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n",
        "POST /app/echo HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
        "POST /app/echo HTTP/1.1\r\nTransfer-Encoding: chunked\r\nContent-Length: 0\r\n\r\n",
        "POST /app/echo HTTP/1.1\r\nTransfer-Encoding:\r\n\r\n",
        "POST /app/echo HTTP/1.1\r\nContent-Length: 0\r\nContent-Length: 22\r\n\r\n",
        "POST /app/echo HTTP/1.1\r\nContent-Length : 22\r\n\r\n",
        "POST /app/echo HTTP/1.1\r\nContent-Length: %30\r\n\r\n",
        "POST /app/echo HTTP/1.1\r\nA: b\r\n Content-Length: 22\r\n\r\n",
        "POST /app/echo HTTP/1.1\r\nA: b\rContent-Length: 22\r\n\r\n",
        "POST /app/echo HTTP/1.1\n\n", "WHAT /app/echo HTTP/1.1\r\n\r\n",
        "GET /app/broken HTTP/1.1\r\n\r\n", "GET /app/echo HTTP/1.0\r\n\r\n",
        "GET /app/echo HTTP/1.1\r\nconnection: TE, Close\r\n\r\n"}) {
    Client client(port);
    client.Send(first + "GET /page HTTP/1.1\r\n\r\n");
    client.EndSending();
    const std::string answers = client.ReadAll();
    EXPECT_EQ(answers.rfind("HTTP/1.1 "), 0) << first << answers;
  }
}

TEST_F(HttpKeepAlive, IdleConnectionsLeaveThePortToOthersAndEndWithTheServer) {
  const int port = Start();
  Client a(port), b(port);
  for (Client* idle : {&a, &b})
    EXPECT_THAT(Ask(*idle, kEcho), HasSubstr("Keep-Alive: timeout=3600"));
  for (int i = 0; i < 20; ++i) {
    Client other(port);
    other.Send(kEcho);
    EXPECT_THAT(other.ReadAll(), testing::AllOf(HasSubstr("Connection: close"), HasSubstr("<|>")));
  }
  EXPECT_THAT(Ask(a, kEcho), HasSubstr("<|>"));
  server_.reset();
  EXPECT_EQ(b.ReadAll(), "");
}

TEST_F(HttpKeepAlive, LargeBodiesThatFillTheShareDoNotStopAModestOne) {
  const auto post = [this](size_t used, size_t bytes) {
    server_.reset();
    *used_ = used;
    Client client(Start());
    return Ask(client, StrCat("POST /app/echo HTTP/1.1\r\nContent-Length: ", bytes, "\r\n\r\n",
                              std::string(bytes, 'x')));
  };
  EXPECT_THAT(post(kShare, kShare / 20), HasSubstr("<|x"));
  EXPECT_THAT(post(kShare, kShare / 10), HasSubstr("<busy>"));
  EXPECT_THAT(post(kShare / 2 * 3, kShare / 20), HasSubstr("<busy>"));
}

TEST_F(HttpKeepAlive, AClientThatExpectsContinueGetsItOnce) {
  Client client(Start());
  client.Send("PUT /app/echo HTTP/1.1\r\nExpect: 100-Continue\r\nContent-Length: 2\r\n\r\n");
  EXPECT_EQ(client.ReadThrough("\r\n\r\n"), "HTTP/1.1 100 Continue\r\n\r\n");
  EXPECT_THAT(Ask(client, "ab"), testing::AllOf(StartsWith("HTTP/1.1 200"), HasSubstr("<|ab>")));
  EXPECT_THAT(
      Ask(client, "PUT /app/other HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"),
      StartsWith("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 401"));
}

TEST_F(HttpKeepAlive, AnIdleConnectionTimesOut) {
  Client client(Start(std::chrono::seconds(0)));
  client.Send(kEcho);
  EXPECT_THAT(client.ReadAll(), testing::AllOf(HasSubstr("Keep-Alive"), HasSubstr("<|>")));
}

}  // namespace
}  // namespace varve::server
