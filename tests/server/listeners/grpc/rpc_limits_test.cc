// What one client can do to the gRPC listener: bytes that are no request, compression, replies that
// it does not read. Also the health and reflection services.
#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/descriptor_database.h>
#include <grpcpp/generic/generic_stub.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/request_decoder.h"
#include "server/net/listening_socket.h"
#include "tests/server/listeners/grpc/rpc_fixture.h"
#include "varve/internal/v1/health.pb.h"
#include "varve/internal/v1/reflection.pb.h"

namespace varve::server {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using varve::internal::health::HealthCheckRequest;
using varve::internal::health::HealthCheckResponse;
using varve::internal::reflection::ServerReflectionRequest;
using varve::internal::reflection::ServerReflectionResponse;

std::string WireField(int number, const std::string& bytes) {
  std::string out;
  for (size_t value : {static_cast<size_t>(number) << 3 | 2, bytes.size()}) {
    for (; value > 127; value >>= 7) out += static_cast<char>(value | 128);
    out += static_cast<char>(value);
  }
  return out + bytes;
}

std::string TimesOver(const std::string& bytes, size_t times) {
  std::string out;
  for (size_t i = 0; i < times; ++i) out += bytes;
  return out;
}

grpc::ByteBuffer BufferOf(const std::string& bytes) {
  const grpc::Slice slice(bytes);
  return {&slice, 1};
}

class RpcLimitsTest : public RpcFixture {
 protected:
  // A stream with one request looks like a unary call on the wire.
  grpc::Status CallRaw(std::string_view method, const std::string& request,
                       grpc_compression_algorithm compression = GRPC_COMPRESS_NONE) {
    return CallRaw(method, BufferOf(request), compression);
  }
  grpc::Status CallRaw(std::string_view method, const grpc::ByteBuffer& bytes,
                       grpc_compression_algorithm compression) {
    grpc::ClientContext context;
    context.set_compression_algorithm(compression);
    grpc::ByteBuffer reply;
    std::promise<grpc::Status> done;
    grpc::GenericStub stub(channel_);
    const std::string path = "/" + std::string(method);
    stub.UnaryCall(&context, path, {}, &bytes, &reply,
                   [&](const grpc::Status& status) { done.set_value(status); });
    return done.get_future().get();
  }
  template <class Request, class Response>
  auto OpenStream(const char* path, grpc::ClientContext* context) {
    return std::unique_ptr<grpc::ClientReaderWriter<Request, Response>>(
        grpc::internal::ClientReaderWriterFactory<Request, Response>::Create(
            channel_.get(), {path, grpc::internal::RpcMethod::BIDI_STREAMING}, context));
  }
  static bool Eventually(const std::function<bool()>& condition) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(60);
    while (!condition() && std::chrono::steady_clock::now() < deadline) std::this_thread::yield();
    return condition();
  }
  void ProduceBatch(const std::string& batch) {
    v1::ProduceRequest request;
    request.set_topic("t");
    request.add_items()->set_partition(0);
    request.mutable_items(0)->set_batch(batch);
    ASSERT_TRUE(CallRaw(RowOf(Rpc::kProduce).method, request.SerializeAsString()).ok());
  }
};

TEST(RequestDecoderTest, LimitsApplyBeforeAnythingIsParsed) {
  const auto decode = [](const std::string& bytes, auto message) {
    const absl::Status status = DecodeRequest(BufferOf(bytes), {}, &message);
    EXPECT_TRUE(status.ok() || message.ByteSizeLong() == 0);
    return ReasonOf(status);
  };
  const auto records = [](size_t count) {
    return WireField(2, WireField(3, TimesOver(WireField(1, ""), count)));
  };
  EXPECT_EQ(decode(records(100'000), v1::ProduceRequest()), Reason::OK);
  EXPECT_EQ(decode(records(limits::kMaxRequestMessages), v1::ProduceRequest()),
            Reason::REQUEST_TOO_LARGE);
  const std::string partitions = WireField(3, std::string(limits::kMaxRequestFields, '\1'));
  EXPECT_EQ(decode(WireField(2, partitions), v1::FetchOffsetsRequest()), Reason::REQUEST_TOO_LARGE);
  const std::string long_text(100'000, 'k');
  EXPECT_EQ(decode(WireField(1, long_text), v1::GetTopicRequest()), Reason::INVALID_REQUEST);
  EXPECT_EQ(decode(WireField(3, WireField(1, long_text)), v1::PlainRecord()), Reason::OK);
  EXPECT_EQ(decode(WireField(3, WireField(1, "\xfc")), v1::PlainRecord()), Reason::INVALID_REQUEST);
  EXPECT_EQ(decode(WireField(99, "of a newer client"), v1::GetTopicRequest()), Reason::OK);
}

TEST_F(RpcLimitsTest, EveryMethodRefusesBadBytesByName) {
  const std::string unknown_fields = TimesOver(WireField(99, ""), limits::kMaxRequestMessages + 1);
  for (const RpcRow& row : RpcRows()) {
    EXPECT_THAT(CallRaw(row.method, "\x0a\x7f").error_message(), HasSubstr("is not a valid"))
        << row.method;
    if (row.rpc == Rpc::kProduceStream || row.rpc == Rpc::kSubscribe ||
        row.rpc == Rpc::kConsumeQueue || row.rpc == Rpc::kConsumeGroup)
      continue;
    EXPECT_THAT(CallRaw(row.method, WireField(15, "m\xfcller")).error_message(),
                HasSubstr("required_features is not UTF-8"))
        << row.method;
  }
  for (const Rpc rpc : {Rpc::kGetFeatures, Rpc::kProduceStream, Rpc::kSubscribe})
    EXPECT_THAT(CallRaw(RowOf(rpc).method, unknown_fields).error_details(),
                HasSubstr("REQUEST_TOO_LARGE"));
}

TEST_F(RpcLimitsTest, ErrorsFitTheTrailersOfAStockClient) {
  const grpc::Status status =
      CallRaw(RowOf(Rpc::kCreateTopic).method,
              WireField(1, "u") + WireField(6, WireField(1, TimesOver("\xc3\xbc\n", 20'000))));
  EXPECT_THAT(status.error_details(), HasSubstr("INVALID_CONFIG"));
  EXPECT_EQ(status.error_message().find('\n'), std::string::npos);
}

TEST_F(RpcLimitsTest, CompressedRequestsWorkUpToTheLimitOfAnyRequest) {
  const std::string padding = WireField(99, std::string(10'000, 'x'));
  for (const auto compression : {GRPC_COMPRESS_GZIP, GRPC_COMPRESS_DEFLATE}) {
    EXPECT_TRUE(
        CallRaw(RowOf(Rpc::kGetTopic).method, WireField(1, "t") + padding, compression).ok());
    EXPECT_TRUE(CallRaw("grpc.health.v1.Health/Check", padding, compression).ok());
  }
  const std::string bomb = WireField(99, std::string(limits::kMaxGrpcRequestBytes, 'x'));
  for (const Rpc rpc : {Rpc::kGetTopic, Rpc::kProduceStream})
    EXPECT_THAT(CallRaw(RowOf(rpc).method, bomb, GRPC_COMPRESS_GZIP).error_message(),
                HasSubstr("decompresses to more than"));
}

TEST_F(RpcLimitsTest, AHugeMessageIsCutOffBeforeAllOfItHasArrived) {
  const std::vector<grpc::Slice> gibibyte(1024, grpc::Slice(std::string(limits::kMiB, 'x')));
  const grpc::Status status =
      CallRaw(RowOf(Rpc::kProduce).method, {gibibyte.data(), gibibyte.size()}, GRPC_COMPRESS_NONE);
  // gRPC 1.51 reaches the port's memory quota; current versions refuse the announced length.
  EXPECT_THAT(status.error_message(),
              ::testing::AnyOf(HasSubstr("RST_STREAM"), HasSubstr("larger than max")));
  ProduceBatch(Batch("the connection goes on"));
}

TEST_F(RpcLimitsTest, MessagesThatWorkersDecodeKeepTheirOrderAndMayBeAbandoned) {
  for (int round = 0; round < 10; ++round) {
    grpc::ClientContext context;
    context.set_compression_algorithm(GRPC_COMPRESS_GZIP);
    const auto stream = log_->ProduceStream(&context);
    ASSERT_TRUE(stream->Write(OpenMessage(1)));
    // gRPC compresses only the messages that get smaller.
    for (uint64_t id = 0; id < 20; ++id)
      ASSERT_TRUE(stream->Write(BatchMessage(id, 0, Batch(std::string(id % 2 * 200'000, 'x')))));
    if (round > 0) context.TryCancel();
    stream->WritesDone();
    int64_t acks = 0;
    for (v1::ProduceStreamReply reply; stream->Read(&reply);) {
      if (round > 0 || !reply.has_ack()) continue;
      EXPECT_EQ(reply.ack().base_offset(), static_cast<int64_t>(reply.ack().request_id()));
      ++acks;
    }
    EXPECT_EQ(stream->Finish().ok(), round == 0);
    EXPECT_EQ(acks, round == 0 ? 20 : 0);
  }
}

TEST_F(RpcLimitsTest, StreamsThatAreNotReadShareOneBoundAndStopNobodyElse) {
  for (int i = 0; i < 12; ++i) ProduceBatch(Batch(std::string(900'000, 'x')));
  grpc::ChannelArguments own_connection;
  own_connection.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  own_connection.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  const auto stalled = v1::LogService::NewStub(
      grpc::CreateCustomChannel("127.0.0.1:" + std::to_string(server_->port()),
                                grpc::InsecureChannelCredentials(), own_connection));
  v1::SubscribeRequest open = SubscribeMessage();
  open.mutable_open()->mutable_credit()->set_bytes(1 << 30);
  std::vector<grpc::ClientContext> contexts(50);
  std::vector<std::unique_ptr<grpc::ClientReaderWriter<v1::SubscribeRequest, v1::SubscribeReply>>>
      streams;
  for (grpc::ClientContext& context : contexts)
    ASSERT_TRUE(streams.emplace_back(stalled->Subscribe(&context))->Write(open));
  const auto held = [&] { return broker_->gate().memory_used(MemoryUse::kReplies); };
  ASSERT_TRUE(Eventually([&] { return held() > limits::kReplyMemoryBytes / 4; }));

  v1::FetchRequest fetch;
  fetch.add_partitions()->set_topic("t");
  for (int i = 0; i < 20; ++i) {
    EXPECT_TRUE(CallRaw(RowOf(Rpc::kFetch).method, fetch.SerializeAsString()).ok());
    EXPECT_LT(held(), limits::kReplyMemoryBytes / 4 * 3);
  }
  for (grpc::ClientContext& context : contexts) context.TryCancel();
  for (const auto& stream : streams) EXPECT_FALSE(stream->Finish().ok());
  EXPECT_TRUE(Eventually(
      [&] { return held() == 0 && broker_->gate().memory_used(MemoryUse::kStreams) == 0; }));
}

TEST_F(RpcLimitsTest, ConnectionsThatAreResetAtOnceLeaveTheServerRunning) {
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(static_cast<uint16_t>(server_->port()));
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  for (int i = 0; i < 300; ++i) {
    const UniqueFd client(::socket(AF_INET, SOCK_STREAM, 0));
    const linger reset{.l_onoff = 1, .l_linger = 0};
    ASSERT_EQ(::setsockopt(client.get(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
    ASSERT_EQ(::connect(client.get(), reinterpret_cast<sockaddr*>(&to), sizeof to), 0);
    ASSERT_EQ(::send(client.get(), "PRI ", 4, MSG_NOSIGNAL), 4);
  }
  // A new connection is accepted after all of those.
  grpc::ChannelArguments own_connection;
  own_connection.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  channel_ = grpc::CreateCustomChannel(StrCat("127.0.0.1:", server_->port()),
                                       grpc::InsecureChannelCredentials(), own_connection);
  EXPECT_TRUE(CallRaw(RowOf(Rpc::kListTopics).method, "").ok());
}

// gRPC's own clients refuse to send such metadata, so the call is written as HTTP/2 frames.
TEST_F(RpcLimitsTest, AClientIdInLatin1IsRepaired) {
  const auto frame = [](char type, char flags, char stream, const std::string& payload) {
    return std::string{0, 0, static_cast<char>(payload.size()), type, flags, 0, 0, 0, stream} +
           payload;
  };
  std::string headers;
  for (const std::string text :
       {":method", "POST", ":scheme", "http", ":path", "/varve.v1.GroupService/Heartbeat",
        ":authority", "a", "content-type", "application/grpc", "te", "trailers", "varve-client-id",
        "m\xfcller"}) {
    const bool name = text[0] == ':' || text == "content-type" || text == "te" || text[0] == 'v';
    headers += (name ? std::string(1, '\0') : "") + static_cast<char>(text.size()) + text;
  }
  const std::string join =
      WireField(1, "g") + WireField(2, "m") + "\x18\x07" + WireField(5, WireField(1, "t"));
  const std::string call =
      "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, "") + frame(1, 4, 1, headers) +
      frame(0, 1, 1, std::string{0, 0, 0, 0, static_cast<char>(join.size())} + join);
  // The raw call is not retried, so another member first waits until the coordinator is ready.
  const auto groups = v1::GroupService::NewStub(channel_);
  v1::HeartbeatRequest other;
  ASSERT_TRUE(other.ParseFromString(join));
  other.set_member("other");
  ASSERT_TRUE(Eventually([&] {
    grpc::ClientContext context;
    v1::HeartbeatReply reply;
    return groups->Heartbeat(&context, other, &reply).ok();
  }));
  const int fd = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(static_cast<uint16_t>(server_->port()));
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  ASSERT_EQ(::connect(fd, reinterpret_cast<sockaddr*>(&to), sizeof to), 0);
  ASSERT_EQ(::send(fd, call.data(), call.size(), 0), static_cast<ssize_t>(call.size()));

  v1::DescribeGroupRequest request;
  request.set_group("g");
  v1::DescribeGroupReply group;
  ASSERT_TRUE(Eventually([&] {
    grpc::ClientContext context;
    return groups->DescribeGroup(&context, request, &group).ok() && group.members().size() == 2;
  }));
  const auto& joined = group.members().at(group.members().at(0).member() == "m" ? 0 : 1);
  EXPECT_EQ(joined.client_id(), "m\xef\xbf\xbdller");
  ::close(fd);
}

TEST_F(RpcLimitsTest, HealthFollowsTheBroker) {
  grpc::ClientContext context;
  const auto watch =
      OpenStream<HealthCheckRequest, HealthCheckResponse>("/grpc.health.v1.Health/Watch", &context);
  HealthCheckRequest request;
  request.set_service("ready");
  watch->WriteLast(request, {});
  HealthCheckResponse response;
  ASSERT_TRUE(watch->Read(&response));
  EXPECT_EQ(response.status(), HealthCheckResponse::NOT_SERVING);
  server_->SetServing(true);
  ASSERT_TRUE(watch->Read(&response));
  EXPECT_EQ(response.status(), HealthCheckResponse::SERVING);
  context.TryCancel();
  EXPECT_FALSE(watch->Finish().ok());
  EXPECT_EQ(CallRaw("grpc.health.v1.Health/Check", WireField(1, "other")).error_code(),
            grpc::StatusCode::NOT_FOUND);
  EXPECT_EQ(CallRaw("no.Such/Method", "").error_code(), grpc::StatusCode::UNIMPLEMENTED);
}

TEST_F(RpcLimitsTest, ReflectionDescribesEveryServiceAndTheDetailsOfErrors) {
  for (const char* path : {"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
                           "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"}) {
    grpc::ClientContext context;
    const auto stream =
        OpenStream<ServerReflectionRequest, ServerReflectionResponse>(path, &context);
    ServerReflectionRequest request;
    ServerReflectionResponse response;
    request.set_list_services("");
    ASSERT_TRUE(stream->Write(request) && stream->Read(&response));
    std::vector<std::string> symbols = {"google.rpc.ErrorInfo", "google.rpc.Status"};
    for (const auto& service : response.list_services_response().service())
      symbols.push_back(service.name());
    EXPECT_THAT(symbols, Contains("grpc.health.v1.Health"));
    EXPECT_THAT(symbols, Contains("varve.v1.TransactionService"));
    for (const std::string& symbol : symbols) {
      request.set_file_containing_symbol(symbol);
      ASSERT_TRUE(stream->Write(request) && stream->Read(&response));
      google::protobuf::SimpleDescriptorDatabase files;
      for (const std::string& bytes : response.file_descriptor_response().file_descriptor_proto()) {
        google::protobuf::FileDescriptorProto file;
        ASSERT_TRUE(file.ParseFromString(bytes) && files.Add(file));
      }
      EXPECT_NE(google::protobuf::DescriptorPool(&files).FindFileContainingSymbol(symbol), nullptr)
          << symbol;
    }
    stream->WritesDone();
    EXPECT_TRUE(stream->Finish().ok());
  }
}

}  // namespace
}  // namespace varve::server
