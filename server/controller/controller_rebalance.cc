// Controller: an operator's requests about rebalancing.
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/cluster_load.h"
#include "server/controller/controller.h"
#include "server/controller/leader_balance.h"
#include "server/controller/rebalancer.h"
#include "server/controller/replica_mover.h"
#include "server/controller/topic_changes.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {

// Whether the request changes what the metadata stores.
static bool ChangesControls(const v1::RebalanceRequest& request) {
  return request.action() != v1::REBALANCE_ACTION_START || request.has_rate() ||
         request.has_max_disk_use();
}

absl::Status Controller::CheckRebalance(const v1::RebalanceRequest& request) const {
  VARVE_RETURN_IF_ERROR(CheckDeciding());
  if (!ChangesControls(request)) return absl::OkStatus();
  if (request.dry_run())
    return MakeError(Reason::INVALID_REQUEST, "dry_run excludes action, rate and max_disk_use");
  if (request.rate() > uint64_t{INT64_MAX})
    return MakeError(Reason::INVALID_REQUEST, "rate is at most ", INT64_MAX, " bytes per second");
  if (request.max_disk_use() > 99u)
    return MakeError(Reason::INVALID_REQUEST, "max_disk_use is a percentage from 1 to 99");
  return absl::OkStatus();
}

void Controller::Rebalance(v1::RebalanceRequest request, Reply<v1::RebalanceReply> reply) {
  if (absl::Status status = CheckRebalance(request); !status.ok()) return reply(std::move(status));
  // Without the sizes, the plan would be empty, and a client would take that for the end.
  if (ChangesControls(request)
          ? rebalancer_->MustWait(request, [this](TopicId id) { return IsBusy(id); })
          : !load_->settled())
    return RetrySoon(&Controller::Rebalance, std::move(request), std::move(reply));
  if (!ChangesControls(request)) {
    if (!request.dry_run()) rebalancer_->Start();
    return DescribePlan(rebalancer_->plans_started(), std::move(reply));
  }
  rebalancer_->Control(request, [this, reply = std::move(reply)](absl::Status status) mutable {
    if (!status.ok()) return reply(std::move(status));
    DescribePlan(rebalancer_->plans_started(), std::move(reply));
  });
}

void Controller::DescribePlan(uint64_t plans_before, Reply<v1::RebalanceReply> reply) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return reply(std::move(status));
  if (auto described = rebalancer_->Describe(plans_before)) return reply(*std::move(described));
  RetrySoon(&Controller::DescribePlan, plans_before, std::move(reply));
}

void Controller::AddRepairConditions(std::vector<Condition>* out) const {
  if (!CheckDeciding().ok()) return;
  rebalancer_->AddConditions(out);
  balancer_->AddConditions(out);
}

bool Controller::WaitsForLoads(const ControllerCall& call) const {
  const bool copies = call.alter_topic().replication_factor() != 0 ||
                      !call.move_partition().replica_nodes().empty();
  return copies && CheckDeciding().ok() && !load_->settled();
}

void Controller::PinPartitions(v1::PinPartitionsRequest request,
                               Reply<v1::PinPartitionsReply> reply) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return reply(std::move(status));
  if (IsBeingMoved(request.topic()))
    return RetrySoon(&Controller::PinPartitions, std::move(request), std::move(reply));
  const auto found = topics_->FindToChange(request.topic());
  if (!found.ok()) return reply(found.status());
  const TopicEntry& topic = **found;
  std::vector<bool> chosen(topic.partitions.size(), request.partitions().empty());
  for (const uint32_t partition : request.partitions()) {
    if (absl::Status known = CheckPartition(topic, PartitionId(partition)); !known.ok())
      return reply(std::move(known));
    chosen[partition] = true;
  }
  const Brokers brokers = mover_->LookAtBrokers();
  std::vector<EntityChange> changes;
  for (uint32_t i = 0; i < topic.partitions.size(); ++i) {
    if (!chosen[i] || IsPinned(topic.partitions[i], brokers) != request.release()) continue;
    PartitionPlacement placement = topic.partitions[i];
    placement.pinned = !request.release();
    changes.push_back(PartitionChange(topic.id, PartitionId(i), placement));
  }
  v1::PinPartitionsReply changed;
  changed.set_changed(static_cast<uint32_t>(changes.size()));
  if (changes.empty()) return reply(changed);
  ProposeOperatorsChoice(topic.id, changes,
                         [changed, reply = std::move(reply)](absl::Status applied) mutable {
                           if (!applied.ok()) return reply(std::move(applied));
                           reply(changed);
                         });
}

void Controller::ProposeOperatorsChoice(TopicId topic, const std::vector<EntityChange>& changes,
                                        Done done) {
  topics_->ProposeChanges(
      {topic}, changes,
      [this, alive = lifetime_.token(), done = std::move(done)](absl::Status applied) mutable {
        if (!alive.expired()) rebalancer_->Invalidate();
        done(std::move(applied));
      });
}

bool Controller::IsBeingMoved(std::string_view name) const {
  const TopicRef topic = catalogue_.Find(name);
  return topic && mover_->IsChanging(topic->id) && CheckDeciding().ok();
}

}  // namespace varve::server
