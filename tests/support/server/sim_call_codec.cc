#include <deque>

#include "server/api/peer_call_codec.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// All simulated brokers share one, so the bytes need only say where the value is kept.
class SharedMemoryCodec final : public PeerCallCodec {
 public:
  std::string EncodeRequest(const PeerRequest& request) override {
    requests_.push_back(request);
    return std::to_string(requests_.size() - 1);
  }
  absl::StatusOr<PeerRequest> DecodeRequest(std::string_view bytes) override {
    return requests_.at(std::stoul(std::string(bytes)));
  }
  std::string EncodeAnswer(const absl::StatusOr<PeerAnswer>& answer) override {
    answers_.push_back(answer);
    return std::to_string(answers_.size() - 1);
  }
  absl::StatusOr<PeerAnswer> DecodeAnswer(std::string_view bytes) override {
    return answers_.at(std::stoul(std::string(bytes)));
  }

 private:
  std::deque<PeerRequest> requests_;
  std::deque<absl::StatusOr<PeerAnswer>> answers_;
};

}  // namespace

PeerCallCodec& SimPeerCalls::codec() {
  if (codec_ == nullptr) codec_ = std::make_shared<SharedMemoryCodec>();
  return *codec_;
}

}  // namespace varve::server
