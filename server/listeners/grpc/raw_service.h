// RawService: gRPC methods whose requests arrive as bytes, so that DecodeRequest can bound them.
#ifndef VARVE_SERVER_LISTENERS_GRPC_RAW_SERVICE_H_
#define VARVE_SERVER_LISTENERS_GRPC_RAW_SERVICE_H_

#include <grpcpp/grpcpp.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/service_type.h>

#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "server/listeners/grpc/transport/shard_completion.h"

namespace varve::server {

// Ends a call with `status`, and reads none of its messages. It deletes itself.
template <class Reply>
class RefusedStreamOf final : public grpc::ServerBidiReactor<grpc::ByteBuffer, Reply> {
 public:
  explicit RefusedStreamOf(grpc::Status status, std::function<void()> on_done = {})
      : on_done_(std::move(on_done)) {
    this->Finish(std::move(status));
  }
  void OnDone() override {
    if (on_done_) on_done_();
    delete this;
  }

 private:
  const std::function<void()> on_done_;
};
using RefusedStream = RefusedStreamOf<grpc::ByteBuffer>;

// It registers handlers the way that generated services do, which would parse a request before any
// code of ours could look at it. A method is named like "varve.v1.LogService/Produce". Add all
// methods before the service is registered; it must outlive the server. No handler sees a call
// that a web page has caused.
class RawService : public grpc::Service {
 public:
  using UnaryHandler = std::function<grpc::ServerUnaryReactor*(
      grpc::CallbackServerContext*, const grpc::ByteBuffer* request, grpc::ByteBuffer* reply)>;
  template <class Reply>
  using Stream = grpc::ServerBidiReactor<grpc::ByteBuffer, Reply>;

  struct Method {
    std::string path;  // "/varve.v1.LogService/Subscribe"
    std::shared_ptr<grpc::internal::MethodHandler> handler;
  };

  void AddUnary(std::string_view method, UnaryHandler handler) {
    UnaryHandler guarded = [handler = std::move(handler)](grpc::CallbackServerContext* call,
                                                          const auto* request, auto* reply) {
      const grpc::Status allowed = CheckNotFromPage(*call);
      if (allowed.ok()) return handler(call, request, reply);
      grpc::ServerUnaryReactor* refused = call->DefaultReactor();
      refused->Finish(allowed);
      return refused;
    };
    Add(method, /*unary=*/true, [guarded = std::move(guarded)] {
      return new grpc::internal::CallbackUnaryHandler<grpc::ByteBuffer, grpc::ByteBuffer>(guarded);
    });
  }
  template <class Reply>
  void AddStream(std::string_view method,
                 std::function<Stream<Reply>*(grpc::CallbackServerContext*)> handler) {
    auto guarded = [handler = std::move(handler)](grpc::CallbackServerContext* call) {
      const grpc::Status allowed = CheckNotFromPage(*call);
      return allowed.ok() ? handler(call) : new RefusedStreamOf<Reply>(allowed);
    };
    Add(method, /*unary=*/false, [guarded = std::move(guarded)] {
      return ShardCompletion::Enable(
          std::make_unique<grpc::internal::CallbackBidiHandler<grpc::ByteBuffer, Reply>>(guarded));
    });
  }

  // Such as "varve.v1.LogService".
  [[nodiscard]] std::set<std::string> ServiceNames() const {
    std::set<std::string> names;
    for (const Entry& entry : entries_)
      names.insert(entry.path.substr(1, entry.path.rfind('/') - 1));
    return names;
  }

  // Replaces the handler of each stream by the one that `wrap` makes of it.
  void InterceptStreams(const std::function<grpc::internal::MethodHandler*(Method)>& wrap) {
    for (const Entry& entry : entries_) {
      if (entry.unary) continue;
      entry.method->SetHandler(
          wrap({entry.path, std::shared_ptr<grpc::internal::MethodHandler>(entry.make())}));
    }
  }
  // Leaves the unary calls to the server's generic service, which must apply CheckNotFromPage.
  void UnregisterUnaryMethods() {
    for (size_t index = 0; index < entries_.size(); ++index) {
      if (!entries_[index].unary) continue;
      MarkMethodGeneric(static_cast<int>(index));
      entries_[index].method = nullptr;
    }
  }

  static grpc::Status CheckNotFromPage(const grpc::CallbackServerContext& call);

 private:
  using HandlerFactory = std::function<grpc::internal::MethodHandler*()>;
  struct Entry {
    std::string path;
    bool unary = false;
    HandlerFactory make;
    grpc::internal::RpcServiceMethod* method = nullptr;  // the base class owns it
  };

  void Add(std::string_view method, bool unary, HandlerFactory make) {
    using grpc::internal::RpcMethod;
    Entry& entry = entries_.emplace_back(Entry{"/" + std::string(method), unary, std::move(make)});
    entry.method = new grpc::internal::RpcServiceMethod(
        entry.path.c_str(), unary ? RpcMethod::NORMAL_RPC : RpcMethod::BIDI_STREAMING, nullptr);
    AddMethod(entry.method);
    MarkMethodCallback(static_cast<int>(entries_.size()) - 1, entry.make());
  }

  std::deque<Entry> entries_;  // the library keeps pointers to their paths
};

inline grpc::ByteBuffer EncodeReply(const google::protobuf::MessageLite& message) {
  grpc::Slice bytes(message.ByteSizeLong());
  message.SerializeWithCachedSizesToArray(const_cast<uint8_t*>(bytes.begin()));
  return {&bytes, 1};
}

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_RAW_SERVICE_H_
