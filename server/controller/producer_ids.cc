#include "server/controller/producer_ids.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr Nanos kBlockTimeout = 5 * kSecond;

}  // namespace

ProducerIds::ProducerIds(ProducerIdsParts parts, Executor& home)
    : parts_(std::move(parts)), home_(home), self_(std::make_shared<ProducerIds*>(this)) {}

ProducerIds::~ProducerIds() { *self_ = nullptr; }

void ProducerIds::Take(Done done) {
  if (waiting_.empty() && block_.first < block_.end) return done(block_.first++);
  waiting_.push_back(std::move(done));
  if (waiting_.size() == 1) AskForBlock();
}

void ProducerIds::Stop() {
  *self_ = nullptr;
  for (Done& done : std::exchange(waiting_, {}))
    done(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"));
}

void ProducerIds::AskForBlock() {
  auto answer = [self = self_, &home = home_](absl::StatusOr<ProducerIdBlock> block) {
    home.Post([self, block = std::move(block)]() mutable {
      if (*self != nullptr) (*self)->OnBlock(std::move(block));
    });
  };
  const auto leader = parts_.view.LeaderOf(kMetadataGroup);
  Controller* controller = parts_.controller();
  if (leader && leader->node == parts_.self && controller != nullptr)
    return controller->TakeProducerIds(std::move(answer));
  const auto broker = leader ? parts_.view.FindBroker(leader->node) : std::nullopt;
  if (!broker || broker->node == parts_.self || parts_.client == nullptr)
    return answer(MakeError(Reason::LEADER_UNKNOWN, "no controller is known"));
  parts_.client->TakeProducerIds(broker->peer_address, {}, kBlockTimeout, std::move(answer));
}

// Whoever asked while the block was under way gets of it, too; more than it holds ask again.
void ProducerIds::OnBlock(absl::StatusOr<ProducerIdBlock> block) {
  std::vector<Done> waiting = std::exchange(waiting_, {});
  if (block.ok()) block_ = *block;
  for (Done& done : waiting) {
    if (block.ok()) {
      Take(std::move(done));
    } else {
      done(block.status());
    }
  }
}

}  // namespace varve::server
