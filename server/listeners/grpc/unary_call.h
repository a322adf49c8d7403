// UnaryCall: one unary call of varve.v1, from the request's bytes until the reply has been sent.
#ifndef VARVE_SERVER_LISTENERS_GRPC_UNARY_CALL_H_
#define VARVE_SERVER_LISTENERS_GRPC_UNARY_CALL_H_

#include <grpcpp/grpcpp.h>

#include <functional>
#include <memory>
#include <mutex>

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/call_options.h"
#include "server/listeners/grpc/local_calls.h"

namespace varve::server {

class UnaryCall;

struct UnaryMethod {
  Rpc rpc;
  const google::protobuf::Message* request_type;  // the default instance
  // Hands the decoded request to the service, and has the call answered.
  std::function<void(RequestContext, const google::protobuf::Message&, UnaryCall&)> invoke;
};

// A small request is decoded on gRPC's thread, any other one on the WorkPool. A large reply counts
// against the client's memory until gRPC has sent it, and is dropped when the client does not read
// it for a minute. The object owns itself until gRPC is done with the call, which is after Answer
// or Refuse; exactly one of them must be called, on any thread.
class UnaryCall final : public grpc::ServerUnaryReactor,
                        public std::enable_shared_from_this<UnaryCall> {
 public:
  using Stream = grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>;

  // `parts` and `method` must outlive the call.
  static UnaryCall* Begin(const DoorParts& parts, const UnaryMethod& method,
                          grpc::CallbackServerContext* call, const grpc::ByteBuffer* request,
                          grpc::ByteBuffer* reply);
  // For a call that gRPC serves as a stream. The answer finishes `stream`, which must pass OnCancel
  // and OnDone on to the result.
  static UnaryCall* BeginOnStream(const DoorParts& parts, const UnaryMethod& method,
                                  grpc::CallbackServerContext* call, Stream& stream,
                                  grpc::ByteBuffer* request, grpc::ByteBuffer* reply);
  UnaryCall(const DoorParts& parts, const UnaryMethod& method, grpc::CallbackServerContext* call,
            grpc::ByteBuffer* reply);
  // A call from within the process, which ends by running `done`.
  static void BeginLocal(const DoorParts& parts, const UnaryMethod& method, RequestContext context,
                         Reach reach, const std::string& request, LocalCalls::Done done);
  UnaryCall(const DoorParts& parts, const UnaryMethod& method, RequestContext context);

  void Answer(const google::protobuf::Message& reply);
  void Refuse(const absl::Status& status);
  [[nodiscard]] bool broker_stops() const { return parts_.streams.closed(); }

  void OnCancel() override { cancellation_->Cancel(); }
  void OnDone() override;

 private:
  void Start(grpc::ByteBuffer* request);
  // Refuses a call that no service has seen, and counts it.
  void RefuseEarly(const absl::Status& status);
  void Decode(grpc::ByteBuffer* request);
  void DecodeOnWorker(grpc::ByteBuffer* request);
  void Invoke(google::protobuf::Message& request);
  [[nodiscard]] std::unique_ptr<google::protobuf::Message> NewRequest() const;
  // The error of the whole call if it must fail for the items of this reply, or else OK.
  [[nodiscard]] absl::Status ErrorOfItems(const google::protobuf::Message& reply) const;
  absl::Status HoldReply(size_t bytes);
  void DropUnreadReply();
  void EndLocal(absl::StatusOr<std::string> reply);

  const DoorParts& parts_;
  const UnaryMethod& method_;
  RequestContext context_;  // until the service gets it
  CallOptions options_;
  bool unsafe_to_repeat_ = false;
  const std::shared_ptr<Cancellation> cancellation_;
  const ClientRef client_;
  grpc::ByteBuffer* const reply_;
  MemoryPermit memory_;  // of the request until it is decoded, then of the reply
  TimerId unread_timer_;
  grpc::ByteBuffer local_request_;
  LocalCalls::Done local_done_;  // empty for a call over gRPC
  std::shared_ptr<UnaryCall> self_;
  std::mutex mutex_;                   // guards call_ against the timer
  grpc::CallbackServerContext* call_;  // null when the call is done
  Stream* stream_ = nullptr;           // null unless gRPC serves the call as a stream
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_UNARY_CALL_H_
