// Controller: the periodic review, and the brokers' reports.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/cluster_load.h"
#include "server/controller/controller.h"
#include "server/controller/leader_balance.h"
#include "server/controller/rebalancer.h"
#include "server/controller/replica_mover.h"
#include "server/controller/settings_control.h"
#include "server/controller/topic_changes.h"
#include "server/controller/upgrade_control.h"

namespace varve::server {
namespace {

// How often the members are looked at while this broker leads.
constexpr Nanos kMembershipInterval = 250 * kMillisecond;
// How often the leader balancer gets the partitions' traffic, and when it may begin to act on it.
constexpr Nanos kTrafficInterval = 2 * kSecond;
constexpr Nanos kTrafficIntervalPerPartition = 100'000;
constexpr Nanos kLeastTrafficMeasurement = 15 * kSecond;

}  // namespace

bool Controller::registered() const {
  const auto known = view_.FindBroker(options_.self.node);
  return log_.alone() || (known && known->directory == options_.directory);
}

void Controller::ArmMembership() {
  if (membership_timer_ != TimerId{} || stopped_) return;
  membership_timer_ =
      metadata_.shard().RunAt(clock_.Now() + kMembershipInterval, lifetime_.Guard([this] {
        membership_timer_ = TimerId{};
        ReviewMembership();
      }));
}

// Looks again while something is to be done; else when a broker joins.
void Controller::ReviewMembership() {
  if (!CheckDeciding().ok()) return EndReviews();
  ArmMembership();
  if (!catalogue_.has_least_level()) return upgrades_->Review();
  settings_->Review();
  load_->Review();
  if (RestartLostPartitions()) return;
  ElectUncleanLeaders();
  const auto busy = [this](TopicId topic) { return IsBusy(topic); };
  mover_->Review(busy);
  rebalancer_->Review(busy);
  ReviewLeaders();
  upgrades_->Review();
  security_writer_.ReviewUpgrade(clock_.Wall());
  // The machine can be stored only once the feature level has risen.
  if (!writer_->delays_serving()) membership_->RegisterSelf();
  topics_->ReviewReplication();
  membership_->ReviewMetadataVoters(*rebalancer_);
}

absl::Status Controller::CheckStart() const { return upgrades_->CheckStart(); }

void Controller::ReviewStart() {
  if (!ready_ || catalogue_.has_least_level()) return;
  if (absl::Status status = upgrades_->ReviewStart(); !status.ok())
    return std::exchange(ready_, {})(std::move(status));
  metadata_.shard().RunAt(clock_.Now() + kMembershipInterval,
                          lifetime_.Guard([this] { ReviewStart(); }));
}

void Controller::EndReviews() {
  load_->End();
  mover_->End();
  rebalancer_->End();
  balancer_->DropRound();
}

void Controller::ReviewLeaders() {
  balancer_->Review(/*across_topics=*/rebalancer_->steady());
  const MonoTime now = clock_.Now();
  if (now < next_traffic_review_ || balancer_->computing()) return;
  const auto partitions = static_cast<Nanos>(catalogue_.partition_count());
  next_traffic_review_ =
      now + std::max(kTrafficInterval, partitions * kTrafficIntervalPerPartition);
  balancer_->SetTraffic(load_->Rates(), load_->measured_for() >= kLeastTrafficMeasurement);
  if (!view_.InMaintenance(options_.self.node) || !options_.transfer) return;
  // The metadata is in no topic, so the balancer does not see its leader.
  std::vector<ReplicaId> takers = metadata_.core().log().configuration().voters;
  std::erase_if(takers, [this](ReplicaId voter) {
    return view_.InMaintenance(voter.node) || !view_.IsLive(voter.node);
  });
  if (!takers.empty()) options_.transfer(kMetadataGroup, takers[random_.Below(takers.size())].node);
}

bool Controller::IsBusy(TopicId topic) const { return topics_->IsBusy(topic); }

void Controller::TakeReports(const ReportRequest& request, Reply<ReportReply> reply) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return reply(std::move(status));
  if (request.load) return reply(load_->Take(*request.load));
  mover_->TakeReports(
      request.reports, [this](TopicId topic) { return IsBusy(topic); },
      [reply = std::move(reply)](absl::Status status) mutable {
        if (!status.ok()) return reply(std::move(status));
        reply(ReportReply{});
      });
}

}  // namespace varve::server
