// SimPeerCalls: the unary calls between simulated brokers.
#include "common/base/error.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

constexpr Nanos kCallDelay = 200 * kMicrosecond;
constexpr uint64_t kLatest = 6 * kSecond;

}  // namespace

class SimPeerCalls::Client final : public PeerClient {
 public:
  Client(SimPeerCalls& calls, NodeId node) : calls_(calls), node_(node) {}
  // Whose process died hears nothing any more.
  ~Client() override { *lives_ = false; }
  void Hello(const std::string& address, HelloRequest request, Nanos timeout,
             Reply<HelloReply> reply) override {
    Call(address, &PeerService::Hello, std::move(request), timeout, std::move(reply));
  }
  void Join(const std::string& address, JoinRequest request, Nanos timeout,
            Reply<JoinReply> reply) override {
    Call(address, &PeerService::Join, std::move(request), timeout, std::move(reply));
  }
  void Report(const std::string& address, ReportRequest request, Nanos timeout,
              Reply<ReportReply> reply) override {
    Call(address, &PeerService::Report, std::move(request), timeout, std::move(reply));
  }
  void Transfer(const std::string& address, TransferRequest request, Nanos timeout,
                Reply<TransferReply> reply) override {
    Call(address, &PeerService::Transfer, std::move(request), timeout, std::move(reply));
  }
  void TakeProducerIds(const std::string& address, ProducerIdsRequest request, Nanos timeout,
                       Reply<ProducerIdBlock> reply) override {
    Call(address, &PeerService::TakeProducerIds, request, timeout, std::move(reply));
  }
  void LookUp(const std::string& address, LookUpRequest request, Nanos timeout,
              Reply<LookUpReply> reply) override {
    Call(address, &PeerService::LookUp, std::move(request), timeout, std::move(reply));
  }
  void Enlist(const std::string& address, EnlistRequest request, Nanos timeout,
              Reply<EnlistReply> reply) override {
    Again(address, &PeerService::Enlist, request);
    Call(address, &PeerService::Enlist, std::move(request), timeout, std::move(reply));
  }
  void Mark(const std::string& address, MarkRequest request, Nanos timeout,
            Reply<MarkReply> reply) override {
    Again(address, &PeerService::Mark, request);
    Call(address, &PeerService::Mark, request, timeout, std::move(reply));
  }
  void CheckLoss(const std::string& address, CheckLossRequest request, Nanos timeout,
                 Reply<CheckLossReply> reply) override {
    Call(address, &PeerService::CheckLoss, request, timeout, std::move(reply));
  }
  void Forward(const std::string& address, ForwardRequest request, Nanos timeout,
               Reply<ForwardReply> reply) override {
    const auto* backup = std::get_if<BackupPeerRequest>(&request);
    const Nanos delay =
        backup != nullptr && calls_.backup_delay_ ? calls_.backup_delay_(*backup) : 0;
    Call(address, &PeerService::Forward, std::move(request), timeout, std::move(reply), delay);
  }

 private:
  template <class Request, class Answer>
  void Call(const std::string& address, void (PeerService::*method)(Request, Reply<Answer>),
            Request request, Nanos timeout, Reply<Answer> reply, Nanos delay = 0) {
    Executor& executor = *calls_.executor_;
    // Answered by whoever is first: the other side or the timeout.
    auto once = std::make_shared<Reply<Answer>>(std::move(reply));
    const auto answer = [once, lives = lives_](absl::StatusOr<Answer> got) {
      if (*lives && *once) std::exchange(*once, nullptr)(std::move(got));
    };
    executor.RunAt(calls_.scheduler_.Now() + timeout,
                   [answer] { answer(MakeError(Reason::DEADLINE_EXCEEDED, "no answer in time")); });
    if (IsCut(address)) return;
    executor.RunAt(calls_.scheduler_.Now() + kCallDelay + delay, [&calls = calls_, &executor,
                                                                  address, method,
                                                                  request = std::move(request),
                                                                  answer]() mutable {
      const auto at = calls.services_.find(address);
      if (at == calls.services_.end())
        return answer(MakeError(Reason::UNAVAILABLE, "connection refused"));
      (at->second->*method)(std::move(request), [&executor, answer](absl::StatusOr<Answer> got) {
        executor.Post([answer, got = std::move(got)]() mutable { answer(std::move(got)); });
      });
    });
  }
  // By whoever is there then, and without an answer.
  template <class Request, class Answer>
  void Again(const std::string& address, void (PeerService::*method)(Request, Reply<Answer>),
             const Request& request) {
    Random& random = calls_.scheduler_.random();
    if (calls_.again_one_in_ == 0 || !random.OneIn(calls_.again_one_in_)) return;
    if (IsCut(address)) return;
    ++calls_.delivered_again_;
    calls_.executor_->RunAt(calls_.scheduler_.Now() + static_cast<Nanos>(random.Below(kLatest)),
                            [&calls = calls_, address, method, request] {
                              const auto at = calls.services_.find(address);
                              if (at == calls.services_.end()) return;
                              (at->second->*method)(request, [](const absl::StatusOr<Answer>&) {});
                            });
  }
  [[nodiscard]] bool IsCut(const std::string& address) const {
    if (calls_.network_ == nullptr) return false;
    const NodeId to(
        static_cast<uint32_t>(std::stoul(address.substr(address.find_first_of("123456789")))));
    return calls_.network_->IsCut(node_, to) || calls_.network_->IsCut(to, node_);
  }
  SimPeerCalls& calls_;
  const NodeId node_;
  const std::shared_ptr<bool> lives_ = std::make_shared<bool>(true);
};

std::unique_ptr<PeerClient> SimPeerCalls::NewClient(NodeId node) {
  return std::make_unique<Client>(*this, node);
}

}  // namespace varve::server
