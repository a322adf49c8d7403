#include "server/listeners/console/console_target.h"

#include <nlohmann/json.hpp>

#include <algorithm>
#include <chrono>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/api/token_login.h"
#include "server/broker.h"
#include "server/listeners/grpc/request_decoder.h"
#include "server/listeners/peer/peer_codec.h"
#include "server/listeners/peer/peer_handshake.h"
#include "varve/internal/v1/console.pb.h"

namespace varve::server {
namespace {

// Calls of other brokers' consoles that are under way here.
constexpr int kMaxPeerConsoleCalls = 64;
constexpr Nanos kLongestPeerConsoleCall = 60 * kSecond;

absl::Status NotAttached() {
  return MakeError(Reason::STARTING, "this broker is starting or stopping");
}

RequestContext CallerOf(const varve::internal::v1::ConsoleRequest& request,
                        const grpc::CallbackServerContext& call) {
  RequestContext caller;
  if (request.by_password() || request.by_certificate())
    caller.identity = {request.user(),
                       request.by_password() ? LoginMethod::kPassword : LoginMethod::kCertificate,
                       request.credential()};
  if (!request.token_user().empty()) caller.identity = DelegatedTokenIdentity(request.token_user());
  caller.origin = {request.address(), request.tls(), IsLoopback(request.address())};
  const std::chrono::nanoseconds left = call.deadline() - std::chrono::system_clock::now();
  caller.deadline = RealClock().Now() + std::min<Nanos>(left.count(), kLongestPeerConsoleCall);
  caller.cancellation = std::make_shared<Cancellation>();
  return caller;
}

}  // namespace

ConsoleTarget::ConsoleTarget(FileSystem& files, std::string data_dir)
    : files_(files), data_dir_(std::move(data_dir)) {
  peer_service_.AddUnary("varve.internal.v1.ConsoleService/Call",
                         [this](grpc::CallbackServerContext* call, const grpc::ByteBuffer* request,
                                grpc::ByteBuffer* reply) {
                           grpc::ServerUnaryReactor* reactor = call->DefaultReactor();
                           ServePeer(*call, *request,
                                     [this, reactor, reply](absl::StatusOr<std::string> answer) {
                                       const absl::Status status = answer.status();
                                       if (status.ok()) {
                                         varve::internal::v1::ConsoleReply wrapped;
                                         wrapped.set_reply(*std::move(answer));
                                         *reply = EncodeReply(wrapped);
                                       }
                                       peer_calls_.fetch_sub(1);
                                       reactor->Finish(ToPeerGrpcStatus(status));
                                     });
                           return reactor;
                         });
}

void ConsoleTarget::Attach(Broker& broker, LocalCalls& calls) {
  const std::lock_guard lock(mutex_);
  broker_ = &broker;
  calls_ = &calls;
}

void ConsoleTarget::Detach() {
  const std::lock_guard lock(mutex_);
  broker_ = nullptr;
  calls_ = nullptr;
}

void ConsoleTarget::ServePeer(grpc::CallbackServerContext& call, const grpc::ByteBuffer& bytes,
                              LocalCalls::Done done) {
  if (peer_calls_.fetch_add(1) >= kMaxPeerConsoleCalls)
    return done(MakeError(Reason::OVERLOADED, "this broker serves ", kMaxPeerConsoleCalls,
                          " calls of other brokers' consoles already"));
  varve::internal::v1::ConsoleRequest request;
  absl::Status status =
      DecodeRequest(bytes, {.fields = 100, .objects = 100, .allow_compression = false}, &request);
  if (status.ok()) status = CheckAddressee(call, request.node());
  if (!status.ok()) return done(status);
  Call(request.method(), CallerOf(request, call), request.request(), std::move(done));
}

absl::Status ConsoleTarget::CheckAddressee(const grpc::CallbackServerContext& call, uint32_t node) {
  const std::shared_lock lock(mutex_);
  if (broker_ == nullptr) return NotAttached();
  const storage::DirectoryIdentity& identity = broker_->directory().identity();
  VARVE_RETURN_IF_ERROR(CheckCallerCluster(call.client_metadata(), identity.cluster));
  if (identity.node == NodeId(node)) return absl::OkStatus();
  return MakeError(Reason::UNAVAILABLE, "its address now belongs to node ", identity.node);
}

void ConsoleTarget::Call(std::string_view method, const RequestContext& caller,
                         const std::string& request, LocalCalls::Done done) {
  RequestContext context = caller;
  context.listener = "http";
  context.client_id = "console";
  context.client = client_;
  context.forward = true;
  const std::shared_lock lock(mutex_);
  if (broker_ == nullptr) return done(NotAttached());
  if (method == kSampleMethod) return done(Sample(context));
  calls_->Call(method, std::move(context), request, std::move(done));
}

// Unlike a scrape it asks no shard, so its cost does not grow with the partitions.
absl::StatusOr<std::string> ConsoleTarget::Sample(const RequestContext& context) {
  VARVE_RETURN_IF_ERROR(broker_->gate().Authorize(context, Operation::kDescribe, kClusterResource));
  BrokerMetrics& metrics = broker_->metrics();
  uint64_t records_in = 0, records_out = 0, bytes_in = 0, bytes_out = 0;
  for (const MetricsApi api : {MetricsApi::kVarve, MetricsApi::kKafka}) {
    for (const auto& [topic, cells] : metrics.TopicsOf(api).Rows()) {
      records_in += cells->records_in.value();
      records_out += cells->records_out.value();
      bytes_in += cells->bytes_in.value();
      bytes_out += cells->bytes_out.value();
    }
  }
  const SpaceInfo disk = files_.Space(data_dir_).value_or(SpaceInfo{});
  return nlohmann::json{{"clockMs", (RealClock().Now() - MonoTime()) / kMillisecond},
                        {"recordsIn", records_in},
                        {"recordsOut", records_out},
                        {"bytesIn", bytes_in},
                        {"bytesOut", bytes_out},
                        {"firstBucketMs", static_cast<double>(LatencyCounts::UpperBound(0)) /
                                              static_cast<double>(kMillisecond)},
                        {"produceCounts", metrics.produce_latency.Read().counts},
                        {"diskFree", disk.free_bytes},
                        {"diskTotal", disk.total_bytes}}
      .dump();
}

}  // namespace varve::server
