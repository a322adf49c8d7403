#include "server/listeners/peer/direct_caller.h"

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/peer/proved_link.h"

namespace varve::server {

bool MayBeMisdirected(const absl::Status& error) {
  const Reason reason = ReasonOf(error);
  return reason == Reason::UNAVAILABLE || reason == Reason::DEADLINE_EXCEEDED ||
         reason == Reason::NOT_LEADER || reason == Reason::LEADER_UNKNOWN ||
         reason == Reason::FOREIGN_CLUSTER || reason == Reason::STARTING ||
         reason == Reason::SHUTTING_DOWN;
}

// A retired connection takes no further calls, and closes when it has no call left.
class DirectCaller::Connection final : public LinkHandler {
 public:
  Connection(DirectCaller& caller, std::string address, std::shared_ptr<LinkConnection> link)
      : caller_(caller), address_(std::move(address)), link_(std::move(link)) {}

  // Requires the caller's mutex. Returns the connection on which to send the call, or null.
  std::shared_ptr<LinkConnection> Register(Nanos timeout, absl::FunctionRef<Done()> make_done,
                                           uint64_t* id) {
    if (!accepted_) return nullptr;
    last_call_ = RealClock().Now();
    *id = ++last_id_;
    pending_.emplace(*id, Pending{last_call_ + timeout, make_done()});
    return link_;
  }

  void OnFrame(LinkFrame frame) override {
    if (accepted_ && frame.type == LinkFrameType::kReply) return OnReply(frame.payload.view());
    if (accepted_ || frame.type != LinkFrameType::kAccept)
      return link_->Close(UnexpectedFrame(frame));
    link_->Establish(CallLinkLimits());
    const std::lock_guard lock(caller_.mutex_);
    accepted_ = true;
  }

  void OnTick(MonoTime now) override {
    std::vector<uint64_t> late;
    {
      const std::lock_guard lock(caller_.mutex_);
      for (const auto& [id, call] : pending_)
        if (call.deadline <= now) late.push_back(id);
      if (now - last_call_ > kDirectCallsIdleTime / 2) Retire();
      CloseIfDone();
    }
    for (const uint64_t id : late)
      Finish(id, MakeError(Reason::DEADLINE_EXCEEDED, "the broker did not answer in time"));
  }

  void OnEnd(const LinkEnd& end) override {
    std::map<uint64_t, Pending> unanswered;
    {
      const std::lock_guard lock(caller_.mutex_);
      Retire();
      unanswered.swap(pending_);
      if (!accepted_) caller_.next_dial_[address_] = RealClock().Now() + kLastBackoff;
    }
    // Whatever the cause, the call may have been executed.
    for (auto& [id, call] : unanswered)
      call.done(MakeError(Reason::UNAVAILABLE, "the connection ended: ", MessageOf(end.why)));
    caller_.open_.Erase(link_);
  }

 private:
  struct Pending {
    MonoTime deadline;
    Done done;
  };

  void OnReply(std::string_view payload) {
    const absl::StatusOr<DirectReply> reply = DecodeDirectReply(payload);
    if (!reply.ok()) return link_->Close(reply.status());
    if (!reply->status.ok()) return Finish(reply->id, reply->status);
    Finish(reply->id, reply->reply);
  }

  void Finish(uint64_t id, absl::StatusOr<std::string_view> reply) {
    std::unique_lock lock(caller_.mutex_);
    auto call = pending_.extract(id);
    if (call.empty()) return;  // It has timed out.
    if (MayBeMisdirected(reply.status())) Retire();
    CloseIfDone();
    lock.unlock();
    call.mapped().done(std::move(reply));
  }

  // Both require the caller's mutex.
  void Retire() {
    if (!std::exchange(retired_, true)) caller_.current_.erase(address_);
  }
  void CloseIfDone() {
    if (retired_ && pending_.empty()) link_->Close(absl::OkStatus());
  }

  DirectCaller& caller_;  // Valid until OnEnd.
  const std::string address_;
  const std::shared_ptr<LinkConnection> link_;
  bool accepted_ = false;  // Only the connection's thread changes it.
  bool retired_ = false;
  MonoTime last_call_ = RealClock().Now();
  uint64_t last_id_ = 0;
  std::map<uint64_t, Pending> pending_;
};

DirectCaller::DirectCaller(std::shared_ptr<LinkThreads> threads, const CertificateStore* tls,
                           PeerSecrets* secrets)
    : threads_(std::move(threads)), tls_(tls), secrets_(secrets) {}

DirectCaller::~DirectCaller() {
  const absl::Status why = MakeError(Reason::SHUTTING_DOWN, "this broker is stopping");
  open_.CloseAll([&why](LinkConnection& link) { link.Close(why); });
}

bool DirectCaller::TryCall(const std::string& address, DirectCall call, Nanos timeout,
                           absl::FunctionRef<Done()> make_done) {
  if (call.request.size() > kMaxDirectCallBytes / 2) return false;
  std::unique_lock lock(mutex_);
  const auto found = current_.find(address);
  if (found == current_.end()) {
    Dial(address);
    return false;
  }
  const std::shared_ptr<LinkConnection> link =
      found->second->Register(timeout, make_done, &call.id);
  lock.unlock();
  if (link != nullptr) link->Send(EncodeDirectCall(call));
  return link != nullptr;
}

void DirectCaller::Dial(const std::string& address) {
  std::erase_if(next_dial_, [now = RealClock().Now()](const auto& at) { return at.second <= now; });
  if (next_dial_.contains(address)) return;
  const std::shared_ptr<LinkConnection> link =
      threads_->NewConnection(DirectLinkOptions(LinkClass::kControl, kAttemptTimeout, {}));
  if (!open_.Insert(link)) return;
  auto connection = std::make_shared<Connection>(*this, address, link);
  current_[address] = connection;
  link->Send(EncodeCallsOpening());
  DialPeer(link, {address}, tls_, secrets_, std::move(connection));
}

}  // namespace varve::server
