// Streams and calls over real gRPC on loopback, with raw stubs: clients that leave, flood or wait.
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tests/server/listeners/grpc/rpc_fixture.h"

namespace varve::server {
namespace {

using Seconds = std::chrono::seconds;

using RpcStreamsTest = RpcFixture;

TEST_F(RpcStreamsTest, AfterHalfCloseEveryBatchIsAnsweredAndTheCallEnds) {
  const std::string batch = Batch("value");
  for (int round = 0; round < 20; ++round) {
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + Seconds(30));
    auto stream = log_->ProduceStream(&context);
    ASSERT_TRUE(stream->Write(OpenMessage(1)));
    for (uint64_t i = 0; i < 100; ++i) ASSERT_TRUE(stream->Write(BatchMessage(i, i % 3, batch)));
    ASSERT_TRUE(stream->WritesDone());
    int acks = 0;
    int64_t last[3] = {-1, -1, -1};
    v1::ProduceStreamReply reply;
    while (stream->Read(&reply)) {
      if (!reply.has_ack()) continue;
      ++acks;
      EXPECT_FALSE(reply.ack().has_error());
      EXPECT_GT(reply.ack().base_offset(), last[reply.ack().partition()]);
      last[reply.ack().partition()] = reply.ack().base_offset();
    }
    EXPECT_TRUE(stream->Finish().ok());
    EXPECT_EQ(acks, 100);
  }
}

TEST_F(RpcStreamsTest, ClientsThatLeaveAtAnyMomentLeaveNothingBehind) {
  const std::string batch = Batch(std::string(5000, 'x'));
  std::vector<std::thread> clients;
  clients.reserve(4);
  for (int worker = 0; worker < 4; ++worker)
    clients.emplace_back([&, worker] {
      for (int i = 0; i < 60; ++i) {
        grpc::ClientContext produce, subscribe, fetch;
        auto out = log_->ProduceStream(&produce);
        auto in = log_->Subscribe(&subscribe);
        out->Write(OpenMessage(1));
        in->Write(SubscribeMessage());
        for (int k = 0; k < (i + worker) % 8; ++k)
          out->Write(BatchMessage(static_cast<uint64_t>(k), static_cast<uint32_t>(k % 3), batch));
        v1::SubscribeReply seen;
        if (i % 3 != 0) in->Read(&seen);
        std::thread unary([&] {
          v1::FetchReply reply;
          const grpc::Status status = log_->Fetch(&fetch, LongFetch(), &reply);
          EXPECT_EQ(status.error_code(), grpc::StatusCode::CANCELLED);
        });
        produce.TryCancel();
        subscribe.TryCancel();
        fetch.TryCancel();
        out->Finish();
        in->Finish();
        unary.join();
      }
    });
  for (std::thread& client : clients) client.join();
}

// A client that asks without reading: the broker stops taking its requests, and goes on when it
// reads; every request has its answer.
TEST_F(RpcStreamsTest, AFloodOfRequestsIsHeldBackAndAnsweredInFull) {
  constexpr int kOpens = 60'000;
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + Seconds(120));
  auto stream = log_->ProduceStream(&context);
  std::atomic<int> sent{0};
  std::thread writer([&] {
    for (int i = 0; i < kOpens && stream->Write(OpenMessage(static_cast<uint32_t>(i))); ++i) ++sent;
    stream->WritesDone();
  });
  int opened = 0;
  v1::ProduceStreamReply reply;
  while (stream->Read(&reply)) opened += reply.has_opened() ? 1 : 0;
  writer.join();
  EXPECT_TRUE(stream->Finish().ok());
  EXPECT_EQ(sent.load(), kOpens);
  EXPECT_EQ(opened, kOpens);
}

TEST_F(RpcStreamsTest, ADrainDoesNotWaitForThePatienceOfAFetch) {
  constexpr int kCalls = 8;
  std::vector<grpc::ClientContext> contexts(kCalls);
  std::vector<v1::FetchReply> replies(kCalls);
  std::vector<std::promise<grpc::Status>> ends(kCalls);
  const v1::FetchRequest request = LongFetch();
  for (int i = 0; i < kCalls; ++i)
    log_->async()->Fetch(&contexts[i], &request, &replies[i],
                         [&ends, i](grpc::Status status) { ends[i].set_value(std::move(status)); });
  // One connection carries them in order: what it answers now came after them.
  grpc::ClientContext context;
  v1::FetchRequest quick = LongFetch();
  quick.set_max_wait_ms(0);
  v1::FetchReply reply;
  ASSERT_TRUE(log_->Fetch(&context, quick, &reply).ok());
  const auto began = std::chrono::steady_clock::now();
  server_->Shutdown(60 * kSecond);
  const auto took = std::chrono::steady_clock::now() - began;
  EXPECT_LT(took, Seconds(20));
  for (auto& end : ends)
    EXPECT_EQ(end.get_future().get().error_code(), grpc::StatusCode::UNAVAILABLE);
}

}  // namespace
}  // namespace varve::server
