// WatchedListener: lets a connector handle the end of a stream before its owner learns of it.
#ifndef VARVE_CLIENT_CORE_WATCHED_LISTENER_H_
#define VARVE_CLIENT_CORE_WATCHED_LISTENER_H_

#include <google/protobuf/message_lite.h>

#include <functional>
#include <memory>
#include <utility>

#include "client/core/rpc.h"

namespace varve::client {

class WatchedListener final : public RpcStreamListener {
 public:
  // `closed` must call the listener's OnClosed. `heard` runs before the first message.
  WatchedListener(std::shared_ptr<RpcStreamListener> listener,
                  std::function<void(RpcStatus)> closed, std::function<void()> heard = {})
      : listener_(std::move(listener)), closed_(std::move(closed)), heard_(std::move(heard)) {}

  std::unique_ptr<google::protobuf::MessageLite> NewMessage() override {
    return listener_->NewMessage();
  }
  void OnMessage(std::unique_ptr<google::protobuf::MessageLite> message) override {
    if (heard_) std::exchange(heard_, nullptr)();
    listener_->OnMessage(std::move(message));
  }
  void OnClosed(RpcStatus status) override { closed_(std::move(status)); }

 private:
  const std::shared_ptr<RpcStreamListener> listener_;
  const std::function<void(RpcStatus)> closed_;
  std::function<void()> heard_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_WATCHED_LISTENER_H_
