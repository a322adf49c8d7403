// LinkListener: carries the events of a stream from the transport to the executor.
#ifndef VARVE_CLIENT_CORE_LINK_LISTENER_H_
#define VARVE_CLIENT_CORE_LINK_LISTENER_H_

#include "client/core/client_core.h"
#include "client/core/status_mapping.h"

namespace varve::client {

// Holds the link weakly. `kind` names the stream in errors. Link::IsQuick says whether handling a
// message takes little time and runs no function of the program.
template <class Link, class Reply>
class LinkListener : public RpcStreamListener {
 public:
  LinkListener(ClientCore& core, Link& link, const char* kind)
      : mailbox_(core.mailbox()),
        link_(link.weak_from_this()),
        address_(link.address()),
        kind_(kind) {}

  std::unique_ptr<google::protobuf::MessageLite> NewMessage() override {
    return std::make_unique<Reply>();
  }
  void OnMessage(std::unique_ptr<google::protobuf::MessageLite> message) override {
    // Waking the client's thread costs more than handling a small message does.
    const bool handled = mailbox_->TryHere([&] {
      const auto link = link_.lock();
      if (link == nullptr || !link->IsQuick(static_cast<Reply&>(*message))) return false;
      link->OnMessage(static_cast<Reply&>(*message));
      return true;
    });
    if (handled) return;
    mailbox_->Post([link = link_, message = std::move(message)] {
      if (const auto alive = link.lock()) alive->OnMessage(static_cast<Reply&>(*message));
    });
  }
  void OnClosed(RpcStatus status) override {
    Status why = status.code == 0 ? Error(Reason::UNAVAILABLE, "broker ", address_, " ended the ",
                                          kind_, " stream")
                                  : FromRpc(status, address_);
    mailbox_->Post([link = link_, why = std::move(why)] {
      if (const auto alive = link.lock()) alive->OnClosed(why);
    });
  }

 private:
  const std::shared_ptr<Mailbox> mailbox_;
  const std::weak_ptr<Link> link_;
  const std::string address_;
  const char* const kind_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_LINK_LISTENER_H_
