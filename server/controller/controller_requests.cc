// Controller: passes requests to the class that decides them.
#include <utility>
#include <variant>

#include "common/base/error.h"
#include "server/controller/controller.h"
#include "server/controller/move_events.h"
#include "server/controller/replica_mover.h"
#include "server/controller/topic_changes.h"
#include "server/controller/upgrade_control.h"

namespace varve::server {
namespace {

// Empty for a request that alters no existing topic.
std::string_view AlteredTopicOf(const ForwardRequest& request) {
  if (const auto* alter = std::get_if<AlterTopicRequest>(&request)) return alter->name;
  if (const auto* add = std::get_if<AddPartitionsRequest>(&request)) return add->name;
  if (const auto* move = std::get_if<MovePartitionRequest>(&request)) return move->topic;
  return {};
}

}  // namespace

void Controller::Join(JoinRequest request, JoinDone done) {
  membership_->Join(std::move(request), std::move(done));
}

void Controller::SetBrokerDuty(SetBrokerDutyRequest request, Done done) {
  membership_->SetBrokerDuty(std::move(request), std::move(done));
}

std::map<NodeId, uint64_t> Controller::MaintenanceOrders() const {
  return membership_->MaintenanceOrders();
}

void Controller::FinalizeUpgrade(SetBrokerDutyRequest request, Reply<SetBrokerDutyReply> reply) {
  upgrades_->Finalize(std::move(request), std::move(reply));
}

void Controller::AddUpgradeConditions(std::vector<Condition>* out) const {
  if (CheckDeciding().ok()) upgrades_->AddConditions(out);
}

void Controller::TakeProducerIds(ProducerIdsDone done) {
  writer_->TakeProducerIds(std::move(done));
}

void Controller::CreateTopic(CreateTopicRequest request, TopicDone done) {
  topics_->CreateTopic(std::move(request), std::move(done));
}

void Controller::OpenInternalTopic(const InternalTopic& internal, TopicDone done) {
  topics_->OpenInternalTopic(internal, std::move(done));
}

void Controller::AlterTopic(AlterTopicRequest request, TopicDone done) {
  topics_->AlterTopic(std::move(request), std::move(done));
}

void Controller::AddPartitions(AddPartitionsRequest request, TopicDone done) {
  topics_->AddPartitions(std::move(request), std::move(done));
}

void Controller::DeleteTopic(DeleteTopicRequest request, Done done) {
  topics_->DeleteTopic(std::move(request), std::move(done));
}

void Controller::ReserveGroups(const TopicEntry& topic, Reply<GroupId> reply) {
  topics_->ReserveGroups(topic, std::move(reply));
}

void Controller::AdoptTopic(const TopicEntry& topic, TopicDone done) {
  topics_->AdoptTopic(topic, std::move(done));
}

void Controller::MovePartition(MovePartitionRequest request, Done done) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return done(std::move(status));
  const auto found = topics_->FindToChange(request.topic, std::nullopt);
  if (!found.ok()) return done(found.status());
  const TopicEntry& topic = **found;
  if (absl::Status status = CheckPartition(topic, request.partition); !status.ok())
    return done(std::move(status));
  if (request.accept_loss && !request.nodes.empty())
    return done(MakeError(Reason::INVALID_REQUEST, "accept_loss excludes replica_nodes"));
  if (request.accept_loss) return AcceptLoss(topic, request.partition, std::move(done));
  const auto changes = topics_->PlanMove(topic, request);
  if (!changes.ok()) return done(changes.status());
  const PartitionPlacement& now = topic.partitions[request.partition.value()];
  const PartitionPlacement next =
      WithReplicasOn(now, request.cancel ? now.moved_from : request.nodes, mover_->LookAtBrokers());
  std::vector<Event> events;
  if (next.goal() != now.goal())
    events.push_back(
        (request.cancel ? MoveCancelled : MoveStarted)(now, next, "an operator asked for it"));
  ProposeOperatorsChoice(topic.id, *changes,
                         mover_->Announcing(std::move(events), std::move(done)));
}

void Controller::Execute(ForwardRequest request, TopicDone done) {
  if (IsBeingMoved(AlteredTopicOf(request)) || WaitsForTopicDefaults(request) ||
      WaitsForLoads(request))
    return RetrySoon(&Controller::Execute, std::move(request), std::move(done));
  if (auto* create = std::get_if<CreateTopicRequest>(&request))
    return CreateTopic(std::move(*create), std::move(done));
  if (auto* alter = std::get_if<AlterTopicRequest>(&request))
    return AlterTopic(std::move(*alter), std::move(done));
  if (auto* add = std::get_if<AddPartitionsRequest>(&request))
    return AddPartitions(std::move(*add), std::move(done));
  if (auto* ensure = std::get_if<EnsureTopicRequest>(&request)) {
    for (const InternalTopic& internal : kInternalTopics)
      if (internal.name == ensure->name) return OpenInternalTopic(internal, std::move(done));
    if (TopicRef topic = catalogue_.Find(ensure->name)) return done(std::move(topic));
    CreateTopicRequest create;
    create.name = std::move(ensure->name);
    create.partitions = ensure->partitions;
    return CreateTopic(std::move(create), std::move(done));
  }
  Done without_topic = [done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status));
    done(TopicRef());
  };
  if (const auto* settings = std::get_if<AlterBrokerSettingsRequest>(&request))
    return AlterBrokerSettings(*settings, std::move(without_topic));
  if (auto* remove = std::get_if<DeleteTopicRequest>(&request))
    return DeleteTopic(std::move(*remove), std::move(without_topic));
  MovePartition(std::get<MovePartitionRequest>(std::move(request)), std::move(without_topic));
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
