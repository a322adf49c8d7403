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

// A member of a group on one stream: it joins, hears of another member while it waits, and ends.
TEST_F(RpcStreamsTest, AMemberKeepsItsSessionOnOneStream) {
  const auto groups = v1::GroupService::NewStub(channel_);
  v1::HeartbeatRequest beat;
  beat.set_group("g");
  beat.set_member("a");
  beat.set_session(1);
  beat.mutable_subscription()->add_topics("t");
  grpc::ClientContext context, other_context, refused_context;
  auto session = groups->Session(&context);
  v1::HeartbeatReply reply;
  ASSERT_TRUE(session->Write(beat) && session->Read(&reply)) << session->Finish().error_message();
  EXPECT_EQ(reply.assignment().topics(0).partitions_size(), 4);
  v1::HeartbeatRequest wait = beat;
  wait.clear_subscription();
  wait.set_epoch(reply.epoch());
  wait.set_max_wait_ms(3'000);
  ASSERT_TRUE(session->Write(wait));
  beat.set_member("b");
  v1::HeartbeatReply joined;
  ASSERT_TRUE(groups->Heartbeat(&other_context, beat, &joined).ok());
  ASSERT_TRUE(session->Read(&reply));
  EXPECT_EQ(reply.assignment().topics(0).partitions_size(), 2) << "of which b waits for two";
  session->WritesDone();
  EXPECT_FALSE(session->Read(&reply));
  EXPECT_TRUE(session->Finish().ok());

  session = groups->Session(&refused_context);
  wait.set_member("nobody");
  ASSERT_TRUE(session->Write(wait));
  EXPECT_FALSE(session->Read(&reply));
  EXPECT_EQ(session->Finish().error_code(), grpc::StatusCode::NOT_FOUND);
}

// Idle, or with a heartbeat that waits: neither holds a drain up, and both clients may just go.
TEST_F(RpcStreamsTest, SessionsOfMembersEndAtADrainAndWhenTheClientGoes) {
  const auto groups = v1::GroupService::NewStub(channel_);
  v1::HeartbeatRequest beat;
  beat.set_group("g");
  beat.set_session(1);
  beat.mutable_subscription()->add_topics("t");
  beat.mutable_subscription()->set_disconnect_timeout_ms(1'000);
  std::vector<grpc::ClientContext> contexts(20);
  std::vector<std::unique_ptr<grpc::ClientReaderWriter<v1::HeartbeatRequest, v1::HeartbeatReply>>>
      sessions;
  for (size_t i = 0; i < contexts.size(); ++i) {
    sessions.push_back(groups->Session(&contexts[i]));
    beat.set_member("m" + std::to_string(i));
    beat.set_max_wait_ms(i % 2 == 0 ? 0 : 10'000);
    v1::HeartbeatReply reply;
    ASSERT_TRUE(sessions[i]->Write(beat));
    ASSERT_TRUE(sessions[i]->Read(&reply));
    v1::HeartbeatRequest wait = beat;
    wait.set_epoch(reply.epoch());
    if (i % 3 != 0) continue;
    ASSERT_TRUE(sessions[i]->Write(wait));
  }
  for (size_t i = 0; i < 10; ++i) contexts[i].TryCancel();
  const auto begun = std::chrono::steady_clock::now();
  server_->Shutdown(20 * kSecond);
  EXPECT_LT(std::chrono::steady_clock::now() - begun, Seconds(10));
  v1::HeartbeatReply late;
  for (auto& session : sessions) {
    while (session->Read(&late)) continue;
    EXPECT_FALSE(session->Finish().ok());
  }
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
