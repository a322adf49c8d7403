#include "server/listeners/grpc/answer_faults.h"

#include <google/protobuf/descriptor.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/server_interceptor.h>

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/gate.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/convert/status_codec.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

using grpc::experimental::InterceptionHookPoints;
using grpc::experimental::InterceptorBatchMethods;
using grpc::experimental::ServerRpcInfo;

constexpr std::string_view kProduce = "Produce";
constexpr std::string_view kProduceStream = "ProduceStream";

// "Heartbeat" of "/varve.v1.GroupService/Heartbeat".
std::string_view LastPart(std::string_view method) { return method.substr(method.rfind('/') + 1); }

// Asks the method's descriptor, because gRPC sees a unary call that waits for its login as a
// stream.
bool HasOneAnswer(std::string_view method) {
  return std::ranges::any_of(RpcRows(), [&](const RpcRow& row) {
    if (LastPart(row.method) != method) return false;
    std::string name(row.method);
    std::ranges::replace(name, '/', '.');
    const auto* found = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
    return found != nullptr && !found->server_streaming();
  });
}

struct InterceptorParts {
  AnswerFaults& faults;
  const Clock& clock;
  Executor& timers;
};

// An answer that is held back. It leaves once: when its time has come, or when the call is over and
// nobody waits for it, so that neither a client nor a stopping broker is kept. Thread-safe. Whoever
// lets an answer go must expect the call to be destroyed meanwhile.
class HeldAnswer : public std::enable_shared_from_this<HeldAnswer> {
 public:
  void Hold(const InterceptorParts& parts, Nanos delay, InterceptorBatchMethods* answer) {
    {
      std::lock_guard lock(mutex_);
      if (!over_) {
        held_ = answer;
        parts.timers.RunAt(parts.clock.Now() + delay,
                           [self = shared_from_this()] { self->Release(); });
        return;
      }
    }
    answer->Proceed();
  }
  void EndCall() {
    {
      std::lock_guard lock(mutex_);
      over_ = true;
    }
    Release();
  }

 private:
  void Release() {
    InterceptorBatchMethods* answer = nullptr;
    {
      std::lock_guard lock(mutex_);
      answer = std::exchange(held_, nullptr);
    }
    if (answer != nullptr) answer->Proceed();
  }

  std::mutex mutex_;  // not held while an answer leaves
  InterceptorBatchMethods* held_ = nullptr;
  bool over_ = false;
};

// One call. Its answer is its status, or each acknowledgement that it streams.
class InterceptedCall final : public grpc::experimental::Interceptor {
 public:
  InterceptedCall(const InterceptorParts& parts, std::string_view method)
      : parts_(parts), streams_(method == kProduceStream), method_(streams_ ? kProduce : method) {}

  void Intercept(InterceptorBatchMethods* batch) override {
    if (batch->QueryInterceptionHookPoint(InterceptionHookPoints::POST_RECV_CLOSE))
      held_->EndCall();
    if (!IsSuccess(batch)) return batch->Proceed();
    const AnswerFaults::Fault fault = parts_.faults.Take(method_);
    if (!fault.error.ok()) Replace(batch, fault.error);
    if (fault.delay == 0) return batch->Proceed();
    held_->Hold(parts_, fault.delay, batch);
  }

 private:
  using ProduceStreamReply = varve::v1::ProduceStreamReply;

  [[nodiscard]] bool IsSuccess(InterceptorBatchMethods* batch) const {
    if (!streams_)
      return batch->QueryInterceptionHookPoint(InterceptionHookPoints::PRE_SEND_STATUS) &&
             batch->GetSendStatus().ok();
    if (!batch->QueryInterceptionHookPoint(InterceptionHookPoints::PRE_SEND_MESSAGE)) return false;
    const auto* reply = static_cast<const ProduceStreamReply*>(batch->GetSendMessage());
    return reply->has_ack() && !reply->ack().has_error();
  }

  void Replace(InterceptorBatchMethods* batch, const absl::Status& error) {
    if (!streams_) return batch->ModifySendStatus(ToGrpcStatus(error));
    const auto* reply = static_cast<const ProduceStreamReply*>(batch->GetSendMessage());
    replaced_.Clear();
    replaced_.mutable_ack()->set_request_id(reply->ack().request_id());
    replaced_.mutable_ack()->set_partition(reply->ack().partition());
    EncodeStatus(error, replaced_.mutable_ack()->mutable_error());
    batch->ModifySendMessage(&replaced_);
  }

  const InterceptorParts parts_;
  const bool streams_;
  const std::string method_;
  const std::shared_ptr<HeldAnswer> held_ = std::make_shared<HeldAnswer>();
  ProduceStreamReply replaced_;  // until it is written; a stream writes one message at a time
};

class InterceptorFactory final : public grpc::experimental::ServerInterceptorFactoryInterface {
 public:
  explicit InterceptorFactory(const InterceptorParts& parts) : parts_(parts) {}
  grpc::experimental::Interceptor* CreateServerInterceptor(ServerRpcInfo* info) override {
    const std::string_view method = LastPart(info->method());
    if (!HasOneAnswer(method) && method != kProduceStream) return nullptr;
    return new InterceptedCall(parts_, method);
  }

 private:
  const InterceptorParts parts_;
};

}  // namespace

absl::Status AnswerFaults::Plan(const std::string& method, uint32_t count, Fault fault) {
  if (!HasOneAnswer(method))
    return MakeError(Reason::INVALID_REQUEST, "\"", method,
                     "\" is no method of varve.v1 that has one answer");
  std::lock_guard lock(mutex_);
  planned_[method] = {count, std::move(fault)};
  return absl::OkStatus();
}

AnswerFaults::Fault AnswerFaults::Take(const std::string& method) {
  std::lock_guard lock(mutex_);
  const auto at = planned_.find(method);
  if (at == planned_.end() || at->second.count == 0) return {};
  --at->second.count;
  return at->second.fault;
}

std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface> InterceptAnswers(
    AnswerFaults& faults, const Clock& clock, Executor& timers) {
  return std::make_unique<InterceptorFactory>(InterceptorParts{faults, clock, timers});
}

}  // namespace varve::server
