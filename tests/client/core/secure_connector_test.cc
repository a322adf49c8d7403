#include "client/core/secure_connector.h"

#include <gtest/gtest.h>

#include <future>
#include <utility>
#include <vector>

#include "client/core/credentials.h"
#include "client/core/status_mapping.h"
#include "client_wire/cluster.pb.h"

namespace varve::client {
namespace {

// Connects to nothing. The test ends each call by hand.
struct HeldTransport : RpcConnector {
  void Call(const RpcTarget&, const std::string&, const google::protobuf::MessageLite&,
            std::shared_ptr<google::protobuf::MessageLite>, Nanos,
            std::function<void(RpcStatus)> done) override {
    calls.push_back(std::move(done));
  }
  std::shared_ptr<RpcStream> OpenStream(const std::string&, const std::string&,
                                        std::shared_ptr<RpcStreamListener> listener) override {
    calls.emplace_back([listener](RpcStatus status) { listener->OnClosed(std::move(status)); });
    return nullptr;
  }
  std::vector<std::function<void(RpcStatus)>> calls;
};

struct EndListener : RpcStreamListener {
  std::unique_ptr<google::protobuf::MessageLite> NewMessage() override { return nullptr; }
  void OnMessage(std::unique_ptr<google::protobuf::MessageLite>) override {}
  void OnClosed(RpcStatus status) override { end.set_value(FromRpc(status, "broker")); }
  std::promise<Status> end;
};

class SecureConnectorTest : public testing::Test {
 protected:
  SecureConnectorTest() {
    auto transport = std::make_unique<HeldTransport>();
    transport_ = transport.get();
    connector_ = SecureConnector(std::move(transport), credentials_);
  }
  std::future<Status> Call(const std::string& address) {
    const auto listener = std::make_shared<EndListener>();
    std::future<Status> end = listener->end.get_future();
    connector_->Call(address, "/method", wire::GetFeaturesRequest(), nullptr, kSecond,
                     [listener](RpcStatus status) { listener->OnClosed(std::move(status)); });
    return end;
  }
  std::future<Status> Stream(const std::string& address) {
    const auto listener = std::make_shared<EndListener>();
    std::future<Status> end = listener->end.get_future();
    connector_->OpenStream(address, "/method", listener);
    return end;
  }

  const std::shared_ptr<Credentials> credentials_ =
      *Credentials::Create({.user = "alice", .password = "old"});
  HeldTransport* transport_ = nullptr;
  std::unique_ptr<RpcConnector> connector_;
};

TEST_F(SecureConnectorTest, APlaintextPasswordGoesOnlyToLoopback) {
  for (const char* address : {"db1.invalid:1", "127.0.0.1.invalid:1", "127.0.0.1.2:1", "0.0.0.0:1",
                              "localhost.invalid:1", "dns://db1.invalid/localhost:1", "[::]:1"}) {
    std::future<Status> call = Call(address);
    std::future<Status> stream = Stream(address);
    ASSERT_TRUE(transport_->calls.empty()) << address;
    EXPECT_EQ(call.get().reason(), "TLS_REQUIRED");
    EXPECT_EQ(stream.get().reason(), "TLS_REQUIRED");
  }
  for (const char* address : {"localhost:1", "127.9.0.1:1", "[::1]:1", "dns:///localhost:1"})
    Call(address);
  EXPECT_EQ(transport_->calls.size(), 4u);
}

TEST_F(SecureConnectorTest, OnlyTheRefusalOfAReplacedPasswordIsRetryable) {
  std::future<Status> with_old = Stream("localhost:1");
  ASSERT_TRUE(credentials_->SetPassword("new").ok());
  EXPECT_EQ(credentials_->Authorization(), "Basic YWxpY2U6bmV3");
  std::future<Status> with_new = Stream("localhost:1");
  for (const auto& end : transport_->calls)
    end({static_cast<int>(absl::StatusCode::kUnauthenticated), "refused", ""});
  EXPECT_TRUE(with_old.get().retryable());
  EXPECT_EQ(with_new.get().reason(), "UNAUTHENTICATED");
}

TEST(CredentialsTest, IncompleteOptionsAreRefusedWithoutQuotingASecret) {
  for (const SecurityOptions& options :
       {SecurityOptions{.user = "alice"}, SecurityOptions{.password = "hunter2"},
        SecurityOptions{.user = "alice:hunter2", .password = "x"},
        SecurityOptions{.tls_cert = "alone.crt"},
        SecurityOptions{.tls_ca = "-----BEGIN PRIVATE KEY-----hunter2"}}) {
    const Status status = Credentials::Create(options).status();
    EXPECT_EQ(status.reason(), "INVALID_CONFIG");
    EXPECT_EQ(status.ToString().find("hunter2"), std::string::npos);
  }
}

}  // namespace
}  // namespace varve::client
