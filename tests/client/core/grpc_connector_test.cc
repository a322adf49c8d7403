// The transport under the client, against a bare gRPC server.
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "client/core/rpc.h"
#include "client/core/status_mapping.h"
#include "client_wire/topic.pb.h"

namespace varve::client {
namespace {

// Knows no method.
class BareServer {
 public:
  explicit BareServer(int port, const std::string& host = "127.0.0.1") : port_(port) {
    grpc::ServerBuilder builder;
    builder.AddListeningPort(host + ":" + std::to_string(port), grpc::InsecureServerCredentials(),
                             &port_);
    builder.RegisterCallbackGenericService(&service_);
    server_ = builder.BuildAndStart();
  }
  ~BareServer() { server_->Shutdown(); }
  [[nodiscard]] int port() const { return port_; }

 private:
  int port_;
  grpc::CallbackGenericService service_;
  std::unique_ptr<grpc::Server> server_;
};

int CodeOfCall(RpcConnector& connector, const std::string& address) {
  std::promise<int> code;
  connector.Call(address, "/varve.v1.TopicService/GetTopic", wire::GetTopicRequest(),
                 std::make_shared<wire::GetTopicReply>(), 10 * kSecond,
                 [&](const RpcStatus& status) { code.set_value(status.code); });
  return code.get_future().get();
}

// When to try again is the caller's to say: the cluster may have named a broker that was away.
TEST(GrpcConnector, ABrokerThatIsBackIsReachedByTheNextAttempts) {
  int port = BareServer(0).port();
  const std::string address = "127.0.0.1:" + std::to_string(port);
  const auto connector = GrpcConnector("test", 3600 * kSecond, 3600 * kSecond);
  ASSERT_EQ(CodeOfCall(*connector, address), grpc::StatusCode::UNAVAILABLE);
  const BareServer back(port);
  ASSERT_EQ(back.port(), port);
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(10);
  int code = grpc::StatusCode::UNAVAILABLE;
  while (code == grpc::StatusCode::UNAVAILABLE && std::chrono::steady_clock::now() < end)
    code = CodeOfCall(*connector, address);
  EXPECT_EQ(code, grpc::StatusCode::UNIMPLEMENTED);
}

// A DNS server on the loopback that resolves every name to 127.0.0.N.
class LoopbackDns {
 public:
  LoopbackDns() : fd_(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {
    address_.sin_family = AF_INET;
    address_.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address_;
    EXPECT_EQ(bind(fd_, reinterpret_cast<sockaddr*>(&address_), size), 0);
    EXPECT_EQ(getsockname(fd_, reinterpret_cast<sockaddr*>(&address_), &size), 0);
    thread_ = std::thread([this] {
      while (AnswerOne()) {
      }
    });
  }
  ~LoopbackDns() {
    sendto(fd_, "", 0, 0, reinterpret_cast<sockaddr*>(&address_), sizeof address_);
    thread_.join();
    close(fd_);
  }
  [[nodiscard]] int port() const { return ntohs(address_.sin_port); }
  void ResolveTo(char last_byte) { last_byte_ = last_byte; }

 private:
  // RFC 1035, section 4.1. An empty datagram ends the server.
  bool AnswerOne() {
    std::string message(512, '\0');
    sockaddr_in from{};
    socklen_t size = sizeof from;
    auto* peer = reinterpret_cast<sockaddr*>(&from);
    if (recvfrom(fd_, message.data(), message.size(), 0, peer, &size) <= 0) return false;
    message.resize(message.find('\0', 12) + 5);  // the header and the question
    const bool ipv4 = message[message.size() - 3] == 1;
    message.replace(2, 10, {'\x81', '\x80', 0, 1, 0, ipv4 ? '\1' : '\0', 0, 0, 0, 0});
    if (ipv4) message += {'\xc0', 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, last_byte_.load()};
    sendto(fd_, message.data(), message.size(), 0, peer, size);
    return true;
  }

  const int fd_;
  sockaddr_in address_{};
  std::atomic<char> last_byte_ = 1;
  std::thread thread_;
};

// The deadline is below gRPC's default of 30 s between resolutions.
TEST(GrpcConnector, ANameThatMovesToAnotherAddressIsFollowed) {
  LoopbackDns dns;
  std::optional<BareServer> server(0);
  const int port = server->port();
  const std::string address =
      "dns://127.0.0.1:" + std::to_string(dns.port()) + "/broker.test.:" + std::to_string(port);
  const auto connector = GrpcConnector("test", 50 * kMillisecond, kSecond);
  ASSERT_EQ(CodeOfCall(*connector, address), grpc::StatusCode::UNIMPLEMENTED);
  server.reset();
  for (int i = 0; i < 5; ++i)
    ASSERT_NE(CodeOfCall(*connector, address), grpc::StatusCode::UNIMPLEMENTED);
  server.emplace(port, "127.0.0.2");
  dns.ResolveTo(2);
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  int code = grpc::StatusCode::UNAVAILABLE;
  while (code != grpc::StatusCode::UNIMPLEMENTED && std::chrono::steady_clock::now() < end)
    code = CodeOfCall(*connector, address);
  EXPECT_EQ(code, grpc::StatusCode::UNIMPLEMENTED);
}

// A write is sent again on this signal, so it must hold with every version of gRPC.
TEST(GrpcConnector, OnlyACallWithoutAConnectionIsUnsent) {
  struct Refusing : grpc::CallbackGenericService {
    struct Call : grpc::ServerGenericBidiReactor {
      Call() { Finish(grpc::Status(grpc::StatusCode::UNAVAILABLE, "failed to connect")); }
      void OnDone() override { delete this; }
    };
    grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext*) override {
      return new Call();
    }
  } service;
  int port = 0;
  grpc::ServerBuilder builder;
  builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
  builder.RegisterCallbackGenericService(&service);
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  const auto connector = GrpcConnector("test", kSecond, kSecond);
  const auto call = [&](const std::string& address) {
    const auto end = std::make_shared<std::promise<RpcStatus>>();
    connector->Call(address, "/varve.v1.TopicService/GetTopic", wire::GetTopicRequest(),
                    std::make_shared<wire::GetTopicReply>(), 60 * kSecond,
                    [end](const RpcStatus& status) { end->set_value(status); });
    return end->get_future().get();
  };
  RpcStatus answered;  // On a busy machine, an attempt to connect may time out.
  for (int i = 0; i < 20 && answered.message != "failed to connect"; ++i)
    answered = call("127.0.0.1:" + std::to_string(port));
  EXPECT_EQ(answered.message, "failed to connect");
  EXPECT_FALSE(answered.unsent);
  EXPECT_TRUE(call("unix:" + ::testing::TempDir() + "varve-no-such-socket").unsent);
  server->Shutdown();
}

TEST(GrpcConnector, AServerWithoutTheClientApiIsNamedAsSuch) {
  const BareServer server(0);
  const std::string address = "127.0.0.1:" + std::to_string(server.port());
  std::promise<std::string> text;
  const auto connector = GrpcConnector("test", kSecond, kSecond);
  connector->Call(
      address, "/varve.v1.TopicService/GetTopic", wire::GetTopicRequest(),
      std::make_shared<wire::GetTopicReply>(), 10 * kSecond,
      [&](const RpcStatus& status) { text.set_value(FromRpc(status, address).ToString()); });
  EXPECT_NE(text.get_future().get().find(address + " is not a client port"), std::string::npos);
}

}  // namespace
}  // namespace varve::client
