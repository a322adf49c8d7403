#include "server/controller/producer_ids.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr Nanos kBlockTimeout = 5 * kSecond;

}  // namespace

ProducerIds::ProducerIds(ProducerIdsParts parts, Executor& home, Executor& requests)
    : parts_(std::move(parts)), home_(home), requests_(requests) {}

std::optional<int64_t> ProducerIds::TakeFromBlock() {
  const std::lock_guard lock(mutex_);
  if (block_.first >= block_.end) return std::nullopt;
  return block_.first++;
}

void ProducerIds::Take(Done done) {
  if (const std::optional<int64_t> id = TakeFromBlock())
    return requests_.Post([done = std::move(done), id = *id]() mutable { done(id); });
  home_.Post([this, alive = lifetime_.token(), done = std::move(done)]() mutable {
    if (alive.expired()) return done(BrokerStopping());
    TakeOrWait(std::move(done));
  });
}

void ProducerIds::TakeOrWait(Done done) {
  if (const std::optional<int64_t> id = TakeFromBlock()) return done(*id);
  waiting_.push_back(std::move(done));
  if (waiting_.size() == 1) AskForBlock();
}

void ProducerIds::Stop() {
  lifetime_.End();
  for (Done& done : std::exchange(waiting_, {})) done(BrokerStopping());
}

void ProducerIds::AskForBlock() {
  auto answer = lifetime_.GuardOn(
      home_, [this](absl::StatusOr<ProducerIdBlock> block) { OnBlock(std::move(block)); });
  const auto leader = parts_.view.LeaderOf(kMetadataGroup);
  Controller* controller = parts_.controller();
  if (leader && leader->node == parts_.self && controller != nullptr)
    return controller->TakeProducerIds(std::move(answer));
  const auto broker = leader ? parts_.view.FindBroker(leader->node) : std::nullopt;
  if (!broker || broker->node == parts_.self || parts_.client == nullptr)
    return answer(MakeError(Reason::LEADER_UNKNOWN, "no controller is known"));
  parts_.client->Call(broker->peer_address, ProducerIdsRequest{}, kBlockTimeout, std::move(answer));
}

// Whoever asked while the block was under way gets of it, too; more than it holds ask again.
void ProducerIds::OnBlock(absl::StatusOr<ProducerIdBlock> block) {
  std::vector<Done> waiting = std::exchange(waiting_, {});
  if (block.ok()) {
    const std::lock_guard lock(mutex_);
    block_ = *block;
  }
  for (Done& done : waiting) {
    if (block.ok()) {
      TakeOrWait(std::move(done));
    } else {
      done(block.status());
    }
  }
}

}  // namespace varve::server
