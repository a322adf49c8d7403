// Incoming: decodes the messages that a stream receives.
#ifndef VARVE_SERVER_LISTENERS_GRPC_INCOMING_H_
#define VARVE_SERVER_LISTENERS_GRPC_INCOMING_H_

#include <grpcpp/support/byte_buffer.h>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/request_decoder.h"

namespace varve::server {

// A small message is decoded on gRPC's thread, any other one on the WorkPool. The stream reads into
// buffer(), calls Decode, and starts its next read only from `handle`, so messages keep their
// order. Nothing of a message is kept after `handle` has returned.
template <class Message>
class Incoming {
 public:
  // `handle` gets the message, or why it is refused.
  using Handler = std::function<void(const absl::Status&, const Message&)>;
  Incoming(const DoorParts& parts, ClientRef client, Handler handle, DecodeLimits limits = {})
      : gate_(parts.gate),
        workers_(parts.workers),
        client_(std::move(client)),
        state_(std::make_shared<State>(std::move(handle), limits)) {}

  grpc::ByteBuffer* buffer() { return &state_->bytes; }

  // From OnReadDone.
  void Decode() {
    if (state_->bytes.Length() <= state_->limits.bytes) {
      if (Message message; DecodeRequest(state_->bytes, kCheapDecode, &message).ok()) {
        state_->bytes.Clear();
        return state_->handle(absl::OkStatus(), message);
      }
    }
    MemoryPermit memory = gate_.Charge(client_, MemoryUse::kRequests, state_->bytes.Length());
    workers_.Post(client_, [state = state_, memory = std::move(memory)]() mutable {
      if (state->closed.load()) return;
      Message message;
      const absl::Status decoded = DecodeRequest(state->bytes, state->limits, &message);
      state->bytes.Clear();
      memory = MemoryPermit();
      const std::lock_guard lock(state->mutex);
      if (!state->closed.load()) state->handle(decoded, message);
    });
  }

  // First in OnDone. It waits for a call of `handle` on a worker, and none begins afterwards.
  void Close() {
    const std::lock_guard lock(state_->mutex);
    state_->closed.store(true);
  }

 private:
  // Shared with the worker's task, which may outlive the stream.
  struct State {
    State(Handler h, DecodeLimits l) : handle(std::move(h)), limits(l) {}
    const Handler handle;
    const DecodeLimits limits;
    grpc::ByteBuffer bytes;
    std::mutex mutex;
    std::atomic<bool> closed{false};
  };

  Gate& gate_;
  WorkPool& workers_;
  const ClientRef client_;
  const std::shared_ptr<State> state_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_INCOMING_H_
