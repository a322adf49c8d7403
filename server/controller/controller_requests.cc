// Controller: passes requests to the class that decides them.
#include <utility>

#include "common/base/error.h"
#include "server/api/controller_call.h"
#include "server/cluster/catalogue.h"
#include "server/controller/controller.h"
#include "server/controller/move_events.h"
#include "server/controller/replica_mover.h"
#include "server/controller/settings_control.h"
#include "server/controller/topic_changes.h"
#include "server/controller/upgrade_control.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

// Empty for a request that alters no existing topic.
std::string_view AlteredTopicOf(const ControllerCall& call) {
  if (call.has_alter_topic()) return call.alter_topic().name();
  if (call.has_add_partitions()) return call.add_partitions().name();
  return call.move_partition().topic();
}

Controller::Done WithoutTopic(Controller::TopicDone done) {
  return [done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status));
    done(TopicRef());
  };
}

}  // namespace

void Controller::Join(JoinRequest request, JoinDone done) {
  membership_->Join(std::move(request), std::move(done));
}

void Controller::SetBrokerDuty(v1::SetBrokerDutyRequest request,
                               Reply<v1::SetBrokerDutyReply> reply) {
  if (request.finalize_upgrade()) return upgrades_->Finalize(std::move(request), std::move(reply));
  membership_->SetBrokerDuty(std::move(request),
                             [reply = std::move(reply)](absl::Status status) mutable {
                               if (!status.ok()) return reply(std::move(status));
                               reply(v1::SetBrokerDutyReply());
                             });
}

std::map<NodeId, uint64_t> Controller::MaintenanceOrders() const {
  return membership_->MaintenanceOrders();
}

void Controller::AddUpgradeConditions(std::vector<Condition>* out) const {
  if (CheckDeciding().ok()) upgrades_->AddConditions(out);
}

void Controller::TakeProducerIds(ProducerIdsDone done) {
  writer_->TakeProducerIds(std::move(done));
}

void Controller::OpenInternalTopic(const InternalTopic& internal, TopicDone done) {
  topics_->OpenInternalTopic(internal, std::move(done));
}

void Controller::ReserveGroups(const TopicEntry& topic, Reply<GroupId> reply) {
  topics_->ReserveGroups(topic, std::move(reply));
}

void Controller::AdoptTopic(const TopicEntry& topic, TopicDone done) {
  topics_->AdoptTopic(topic, std::move(done));
}

void Controller::EnsureTopic(const std::string& name, uint32_t partitions, TopicDone done) {
  for (const InternalTopic& internal : kInternalTopics)
    if (internal.name == name) return OpenInternalTopic(internal, std::move(done));
  if (TopicRef topic = catalogue_.Find(name)) return done(std::move(topic));
  ControllerCall call;
  call.mutable_create_topic()->set_name(name);
  call.mutable_create_topic()->set_partitions(partitions);
  topics_->CreateTopic(std::move(call), /*mirror=*/nullptr, std::move(done));
}

void Controller::MovePartition(const ControllerCall& call, Done done) {
  const v1::MovePartitionRequest& request = call.move_partition();
  const PartitionId partition(request.partition());
  if (absl::Status status = CheckDeciding(); !status.ok()) return done(std::move(status));
  const auto found = topics_->FindToChange(request.topic());
  if (!found.ok()) return done(found.status());
  const TopicEntry& topic = **found;
  if (absl::Status status = CheckPartition(topic, partition); !status.ok())
    return done(std::move(status));
  if (request.accept_loss() && !request.replica_nodes().empty())
    return done(MakeError(Reason::INVALID_REQUEST, "accept_loss excludes replica_nodes"));
  if (request.accept_loss()) return AcceptLoss(topic, partition, std::move(done));
  const auto changes = topics_->PlanMove(topic, call);
  if (!changes.ok()) return done(changes.status());
  const bool cancel = call.kafka().cancel();
  const PartitionPlacement& now = topic.partitions[partition.value()];
  const PartitionPlacement next = WithReplicasOn(
      now, cancel ? now.moved_from : NodesOf(request.replica_nodes()), mover_->LookAtBrokers());
  std::vector<Event> events;
  if (next.goal() != now.goal())
    events.push_back((cancel ? MoveCancelled : MoveStarted)(now, next, "an operator asked for it"));
  ProposeOperatorsChoice(topic.id, *changes,
                         mover_->Announcing(std::move(events), std::move(done)));
}

void Controller::Execute(std::shared_ptr<const ControllerCall> call, TopicDone done) {
  if (IsBeingMoved(AlteredTopicOf(*call)) || WaitsForTopicDefaults(*call) ||
      WaitsForClusterSettings(*call) || WaitsForLoads(*call))
    return RetrySoon(&Controller::Execute, std::move(call), std::move(done));
  switch (call->request_case()) {
    case ControllerCall::kCreateTopic:
      return topics_->CreateTopic(*call, /*mirror=*/nullptr, std::move(done));
    case ControllerCall::kAlterTopic:
      return topics_->AlterTopic(*call, std::move(done));
    case ControllerCall::kAddPartitions:
      return topics_->AddPartitions(*call, /*by_mirror=*/false, std::move(done));
    case ControllerCall::kDeleteTopic:
      return topics_->DeleteTopic(call->delete_topic(), WithoutTopic(std::move(done)));
    case ControllerCall::kMovePartition:
      return MovePartition(*call, WithoutTopic(std::move(done)));
    case ControllerCall::kEnsureTopic:
      return EnsureTopic(call->ensure_topic().name(), call->ensure_topic().partitions(),
                         std::move(done));
    case ControllerCall::kAlterBrokerSettings:
      return AlterBrokerSettings(*call, WithoutTopic(std::move(done)));
    case ControllerCall::kReportSettings:
      return settings_->TakeReport(call->report_settings(), WithoutTopic(std::move(done)));
    case ControllerCall::kDescribeQuorum:
    case ControllerCall::REQUEST_NOT_SET:
      return done(MakeError(Reason::INVALID_REQUEST, "the call names no change"));
  }
}

absl::StatusOr<std::string> Controller::ReadObjectStore(Term term) const {
  VARVE_RETURN_IF_ERROR(CheckDeciding());
  if (log_.deciding_in() != term)
    return MakeError(Reason::NOT_LEADER, "the controller has changed");
  return fold_.object_store();
}

void Controller::WriteObjectStore(Term term, std::string value, Done done) {
  if (const auto before = ReadObjectStore(term); !before.ok()) return done(before.status());
  writer_->ProposeAndFold({{ObjectStoreKey(), std::move(value)}}, std::move(done));
}

}  // namespace varve::server
