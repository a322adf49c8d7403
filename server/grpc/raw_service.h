// RawService: gRPC methods whose requests arrive as bytes, so that DecodeRequest can bound them.
#ifndef VARVE_SERVER_GRPC_RAW_SERVICE_H_
#define VARVE_SERVER_GRPC_RAW_SERVICE_H_

#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/service_type.h>

#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace varve::server {

// It registers handlers the way that generated services do, which would parse a request before any
// code of ours could look at it. A method is named like "varve.v1.LogService/Produce". Add all
// methods before the service is registered; it must outlive the server.
class RawService : public grpc::Service {
 public:
  using UnaryHandler = std::function<grpc::ServerUnaryReactor*(
      grpc::CallbackServerContext*, const grpc::ByteBuffer* request, grpc::ByteBuffer* reply)>;
  template <class Reply>
  using Stream = grpc::ServerBidiReactor<grpc::ByteBuffer, Reply>;

  void AddUnary(std::string_view method, UnaryHandler handler) {
    Add(method, grpc::internal::RpcMethod::NORMAL_RPC,
        new grpc::internal::CallbackUnaryHandler<grpc::ByteBuffer, grpc::ByteBuffer>(
            std::move(handler)));
  }
  template <class Reply>
  void AddStream(std::string_view method,
                 std::function<Stream<Reply>*(grpc::CallbackServerContext*)> handler) {
    Add(method, grpc::internal::RpcMethod::BIDI_STREAMING,
        new grpc::internal::CallbackBidiHandler<grpc::ByteBuffer, Reply>(std::move(handler)));
  }

 private:
  void Add(std::string_view method, grpc::internal::RpcMethod::RpcType type,
           grpc::internal::MethodHandler* handler) {
    const std::string& path = paths_.emplace_back("/" + std::string(method));
    AddMethod(new grpc::internal::RpcServiceMethod(path.c_str(), type, nullptr));
    MarkMethodCallback(static_cast<int>(paths_.size()) - 1, handler);
  }

  std::deque<std::string> paths_;  // the library keeps pointers to them
};

inline grpc::ByteBuffer EncodeReply(const google::protobuf::MessageLite& message) {
  grpc::Slice bytes(message.ByteSizeLong());
  message.SerializeWithCachedSizesToArray(const_cast<uint8_t*>(bytes.begin()));
  return {&bytes, 1};
}

}  // namespace varve::server

#endif  // VARVE_SERVER_GRPC_RAW_SERVICE_H_
