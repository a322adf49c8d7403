#include "server/queues/service/policy_distributor.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kPolicyRetryPause = 200 * kMillisecond;

}  // namespace

void PolicyDistributor::Distribute(PolicySnapshot snapshot, StatusDone done) {
  if (snapshot.version <= (everywhere_ ? everywhere_->version : 0)) {
    if (done) done(absl::OkStatus());
    return;
  }
  if (done) waiting_.emplace_back(snapshot.version, std::move(done));
  if (snapshot.version > wanted_.version) wanted_ = std::move(snapshot);
  Tick();
}

void PolicyDistributor::Tick() {
  if (busy_ || stopped_ || wanted_.version <= (everywhere_ ? everywhere_->version : 0) ||
      parts_.clock.Now() < next_round_at_)
    return;
  busy_ = true;
  pb::QueueCommand command;
  *command.mutable_set_policies() = NextUpdate();
  const Join join([this, sent = wanted_](const absl::Status& status) mutable {
    EndRound(std::move(sent), status);
  });
  for (PartitionSession& session : sessions_) session.Submit(command, IgnoringReply(join.Add()));
  join.Seal();
}

pb::QueueSetPolicies PolicyDistributor::NextUpdate() const {
  pb::QueueSetPolicies update;
  update.set_version(wanted_.version);
  for (const auto& [name, policy] : wanted_.policies) {
    if (everywhere_ && everywhere_->policies.contains(name) &&
        everywhere_->policies.at(name) == policy)
      continue;
    *update.add_policies() = policy->stored();
  }
  if (!everywhere_) return update;
  update.set_base_version(everywhere_->version);
  for (const auto& [name, policy] : everywhere_->policies)
    if (!wanted_.policies.contains(name)) update.add_removed(name);
  return update;
}

// Another leader of @routes may have moved a partition past the base, so after any failure the next
// round sends everything.
void PolicyDistributor::EndRound(PolicySnapshot sent, const absl::Status& status) {
  busy_ = false;
  const uint64_t version = sent.version;
  everywhere_ = status.ok() ? std::optional(std::move(sent)) : std::nullopt;
  if (!status.ok()) next_round_at_ = parts_.clock.Now() + kPolicyRetryPause;
  for (auto& [needed, done] : std::exchange(waiting_, {})) {
    if (!status.ok()) {
      done(MakeError(Reason::UNAVAILABLE,
                     "the policies have not reached every queue yet: ", MessageOf(status)));
    } else if (needed <= version) {
      done(status);
    } else {
      waiting_.emplace_back(needed, std::move(done));
    }
  }
  Tick();
}

}  // namespace varve::server::queueing
