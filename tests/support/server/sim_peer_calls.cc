// SimPeerCalls: the unary calls between simulated brokers.
#include "common/base/error.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

constexpr Nanos kCallDelay = 200 * kMicrosecond;
constexpr uint64_t kLatest = 6 * kSecond;

}  // namespace

// As PeerKeepalive: a ping after 2 s, and 5 s for its answer.
constexpr Nanos kKeepaliveLimit = 7 * kSecond;

void SimPeerCalls::Leave(const std::string& address) {
  services_.erase(address);
  for (auto& open : std::exchange(long_calls_[address], {}))
    if (open(false)) executor_->RunAt(scheduler_.Now() + kKeepaliveLimit, [open] { open(true); });
}

class SimPeerCalls::Client final : public PeerClient {
 public:
  Client(SimPeerCalls& calls, NodeId node) : calls_(calls), node_(node) {}
  // Whose process died hears nothing any more.
  ~Client() override { *lives_ = false; }
  void Send(const std::string& address, PeerRequest request, Nanos timeout,
            Reply<PeerAnswer> reply) override {
    if (std::holds_alternative<EnlistRequest>(request) ||
        std::holds_alternative<MarkRequest>(request))
      Again(address, request);
    const auto* backup = std::get_if<BackupPeerRequest>(std::get_if<ForwardRequest>(&request));
    const Nanos delay =
        backup != nullptr && calls_.backup_delay_ ? calls_.backup_delay_(*backup) : 0;
    Executor& executor = *calls_.executor_;
    // Answered by whoever is first: the other side or the timeout.
    auto once = std::make_shared<Reply<PeerAnswer>>(std::move(reply));
    const auto answer = [once, lives = lives_](absl::StatusOr<PeerAnswer> got) {
      if (*lives && *once) std::exchange(*once, nullptr)(std::move(got));
    };
    executor.RunAt(calls_.scheduler_.Now() + timeout,
                   [answer] { answer(MakeError(Reason::DEADLINE_EXCEEDED, "no answer in time")); });
    if (IsCut(address)) return;
    const auto is_open = [once, lives = lives_, answer](bool reset) {
      if (reset) answer(MakeError(Reason::UNAVAILABLE, "the connection was reset"));
      return *lives && *once;
    };
    executor.RunAt(
        calls_.scheduler_.Now() + kCallDelay + delay,
        [&calls = calls_, &executor, address, request = std::move(request), answer, is_open,
         timeout]() mutable {
          const auto at = calls.services_.find(address);
          if (at == calls.services_.end())
            return answer(MakeError(Reason::UNAVAILABLE, "connection refused"));
          if (timeout > kKeepaliveLimit) {
            std::erase_if(calls.long_calls_[address], [](auto& open) { return !open(false); });
            calls.long_calls_[address].emplace_back(is_open);
          }
          DispatchPeerCall(
              *at->second, std::move(request), [&executor, answer](absl::StatusOr<PeerAnswer> got) {
                executor.Post([answer, got = std::move(got)]() mutable { answer(std::move(got)); });
              });
        });
  }

 private:
  // By whoever is there then, and without an answer.
  void Again(const std::string& address, const PeerRequest& request) {
    Random& random = calls_.scheduler_.random();
    if (calls_.again_one_in_ == 0 || !random.OneIn(calls_.again_one_in_)) return;
    if (IsCut(address)) return;
    ++calls_.delivered_again_;
    calls_.executor_->RunAt(calls_.scheduler_.Now() + static_cast<Nanos>(random.Below(kLatest)),
                            [&calls = calls_, address, request] {
                              const auto at = calls.services_.find(address);
                              if (at == calls.services_.end()) return;
                              DispatchPeerCall(*at->second, request,
                                               [](const absl::StatusOr<PeerAnswer>&) {});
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
