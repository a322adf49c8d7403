#include "server/listeners/peer/call_passes.h"

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/listeners/peer/proved_link.h"

namespace varve::server {

class CallPasses::Session final : public LinkHandler {
 public:
  Session(CallPasses& owner, std::string address, std::shared_ptr<LinkConnection> link)
      : owner_(owner), address_(std::move(address)), link_(std::move(link)) {}

  // These three require the owner's mutex.
  [[nodiscard]] const std::optional<std::string>& pass() const { return pass_; }
  void Add(std::shared_ptr<Done> waiter) {
    if (pass_) return owner_.Answer(std::move(waiter), *pass_);
    waiting_.push_back(std::move(waiter));
  }
  void Retire() {
    if (!std::exchange(retired_, true)) owner_.sessions_.erase(address_);
    link_->Close(absl::OkStatus());
  }

  void OnPass(std::string pass) {
    link_->Establish({});
    const std::lock_guard lock(owner_.mutex_);
    pass_ = std::move(pass);
    for (auto& waiter : std::exchange(waiting_, {})) owner_.Answer(std::move(waiter), *pass_);
  }
  void OnFrame(LinkFrame frame) override { link_->Close(UnexpectedFrame(frame)); }
  void OnEnd(const LinkEnd& end) override {
    {
      const std::lock_guard lock(owner_.mutex_);
      Retire();
      // The next process at that address may know nothing of proofs.
      if (ReasonOf(end.why) == Reason::UNAVAILABLE) owner_.demanding_.erase(address_);
      for (auto& waiter : std::exchange(waiting_, {})) owner_.Answer(std::move(waiter), end.why);
    }
    owner_.links_.Erase(link_);
  }

 private:
  CallPasses& owner_;  // Valid until OnEnd.
  const std::string address_;
  const std::shared_ptr<LinkConnection> link_;
  std::optional<std::string> pass_;
  std::vector<std::shared_ptr<Done>> waiting_;
  bool retired_ = false;
};

CallPasses::Session* CallPasses::SessionFor(const std::string& address) {
  if (const auto at = sessions_.find(address); at != sessions_.end()) return at->second.get();
  const std::shared_ptr<LinkConnection> link =
      threads_->NewConnection(DirectLinkOptions(LinkClass::kControl, kAttemptTimeout, {}));
  if (!links_.Insert(link)) return nullptr;
  const auto session = std::make_shared<Session>(*this, address, link);
  sessions_[address] = session;
  DialForPass(link, {address}, secrets_, std::bind_front(&Session::OnPass, session), session);
  return session.get();
}

std::optional<std::string> CallPasses::Find(const std::string& address) {
  const std::lock_guard lock(mutex_);
  if (!secrets_.required() && !demanding_.contains(address)) return "";
  const Session* session = SessionFor(address);
  return session != nullptr ? session->pass() : std::nullopt;
}

void CallPasses::Await(const std::string& address, Nanos timeout, Done done) {
  const absl::Status stopping = MakeError(Reason::SHUTTING_DOWN, "this broker is stopping");
  auto waiter = std::make_shared<Done>(std::move(done));
  if (!waiters_.Insert(waiter)) return loop_.Post([waiter, stopping] { (*waiter)(stopping); });
  if (timeout < kAttemptTimeout)
    Answer(waiter, MakeError(Reason::DEADLINE_EXCEEDED, "the broker did not answer in time"),
           timeout);
  const std::lock_guard lock(mutex_);
  Session* session = SessionFor(address);
  if (session == nullptr) return Answer(std::move(waiter), stopping);
  session->Add(std::move(waiter));
}

// Only the first answer counts. A later one must not touch this object, which may be gone.
void CallPasses::Answer(std::shared_ptr<Done> waiter, absl::StatusOr<std::string> pass,
                        Nanos delay) {
  Task answer = [this, waiter = std::move(waiter), pass = std::move(pass)] {
    if (*waiter == nullptr) return;
    std::exchange(*waiter, nullptr)(pass);
    waiters_.Erase(waiter);
  };
  if (delay == 0) return loop_.Post(std::move(answer));
  loop_.RunAt(RealClock().Now() + delay, std::move(answer));
}

void CallPasses::NoteDemand(const std::string& address, const std::string& pass) {
  const std::lock_guard lock(mutex_);
  demanding_.insert(address);
  const auto at = sessions_.find(address);
  if (at == sessions_.end() || at->second->pass() != pass) return;
  const std::shared_ptr<Session> outdated = at->second;
  outdated->Retire();
}

void CallPasses::Shutdown() {
  const absl::Status why = MakeError(Reason::SHUTTING_DOWN, "this broker is stopping");
  links_.CloseAll([&why](LinkConnection& link) { link.Close(why); });
  waiters_.CloseAll([](const Done&) {});
}

}  // namespace varve::server
