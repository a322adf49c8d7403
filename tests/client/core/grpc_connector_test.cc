// The transport under the client, against a bare gRPC server.
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <string>

#include "client/core/rpc.h"
#include "client_wire/topic.pb.h"

namespace varve::client {
namespace {

// Knows no method.
class BareServer {
 public:
  explicit BareServer(int port) : port_(port) {
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:" + std::to_string(port), grpc::InsecureServerCredentials(),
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

}  // namespace
}  // namespace varve::client
