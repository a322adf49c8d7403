#include "server/object_storage/backup/topic_restore.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_lineage.h"
#include "server/controller/controller.h"
#include "server/object_storage/backup/restore/restored_ids.h"

namespace varve::server {
namespace {

constexpr uint64_t kMostListedLosses = 10'000;
constexpr int kMostListedPlaceholders = 100;

Term ControllerTerm(const ClusterView& view) {
  return view.LeaderOf(kMetadataGroup).value_or(ClusterView::Leader{}).term;
}

absl::Status NoController() { return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"); }

}  // namespace

TopicRestore::TopicRestore(const BackupParts& parts, Manifest point, const stored::BackupCall& call)
    : parts_(parts),
      point_(std::move(point)),
      source_(call.topic()),
      name_(call.new_name()),
      report_loss_(call.accept_loss()
                       ? LossReport([this](const std::string& loss) { NoteLoss(loss); })
                       : LossReport()),
      state_(*parts.options.store, parts.home, point_, report_loss_),
      jobs_(parts.home, PartitionNames(point_)) {}

void TopicRestore::NoteLoss(const std::string& loss) {
  if (++losses_ <= kMostListedLosses) answer_.add_losses(loss);
}

void TopicRestore::Run(Reply<stored::BackupAnswer> reply) {
  reply_ = std::move(reply);
  controller_term_ = ControllerTerm(parts_.view);
  used_terms_.Read(
      [this](const absl::Status& status) { status.ok() ? ReadState() : Finish(status); });
}

void TopicRestore::ReadState() {
  const RestoredTerm next = ChooseRestoredTerm(
      std::max(used_terms_.highest(), HighestTermIn(point_)), parts_.clock.Wall());
  term_ = next.term;
  serves_from_ = parts_.clock.Now() + next.wait;
  state_.Read([this](absl::Status status) {
    if (status.ok()) status = FindTopic();
    status.ok() ? ReserveGroups() : Finish(status);
  });
}

absl::Status TopicRestore::FindTopic() {
  VARVE_ASSIGN_OR_RETURN(const std::vector<TopicEntry> topics, state_.Topics(source_));
  if (topics.empty())
    return MakeError(Reason::UNKNOWN_TOPIC, "restore point ",
                     FormatPointTime(WallTime(point_.time_ms())), " has no topic \"", source_,
                     "\"");
  topic_ = topics.front();
  topic_.name = name_;
  for (const PartitionPlacement& placement : topic_.partitions) {
    const stored::LogImage* image = FindImage(point_, placement.group);
    answer_.set_bytes(answer_.bytes() + (image != nullptr ? HistoryBytes(*image) : 0));
    for (const stored::StalePartition& stale : point_.stale())
      if (GroupId(stale.group_id()) == placement.group) *answer_.add_stale() = stale;
  }
  answer_.add_times_ms(point_.time_ms());
  answer_.add_complete(answer_.stale().empty());
  answer_.set_partitions(topic_.partitions.size());
  return absl::OkStatus();
}

void TopicRestore::ReserveGroups() {
  auto next = lifetime_.GuardOn(parts_.home,
                                [this](ReplicaId broker, const absl::StatusOr<GroupId>& first) {
                                  first.ok() ? Load(broker, *first) : Finish(first.status());
                                });
  parts_.host.With(kMetadataGroup, [find = parts_.controller, topic = topic_,
                                    next = std::move(next)](Partition* metadata) mutable {
    Controller* controller = find();
    if (metadata == nullptr || controller == nullptr)
      return next(ReplicaId{}, absl::StatusOr<GroupId>(NoController()));
    controller->ReserveGroups(
        topic, [broker = metadata->self(), next = std::move(next)](
                   absl::StatusOr<GroupId> first) mutable { next(broker, std::move(first)); });
  });
}

void TopicRestore::Load(ReplicaId broker, GroupId first) {
  const DirectoryId generation = NameOf(point_).generation;
  const LoaderParts loader{
      *parts_.options.store, NameOf(point_), parts_.directory, parts_.home, term_,
      parts_.options.store,  generation};
  PlaceRestoredTopic(broker, parts_.view.brokers().size(), &topic_);
  topic_.id = RestoredTopicId(topic_.id, generation, first);
  for (size_t i = 0; i < topic_.partitions.size(); ++i) {
    PartitionPlacement& placement = topic_.partitions[i];
    const GroupId source = std::exchange(placement.group, first + i);
    LogLoad load{placement.group, placement.founders.front(), FindImage(point_, source)};
    if (load.image == nullptr) continue;
    load.report_loss = AboutPartition(report_loss_, StrCat(source_, "/", i));
    load.report_placeholder = load.report_loss;
    if (!load.report_placeholder)
      load.report_placeholder = [this, source, i](const std::string& loss) {
        answer_.set_complete(0, false);
        if (answer_.stale_size() >= kMostListedPlaceholders) return;
        stored::StalePartition& stale = *answer_.add_stale();
        stale.set_group_id(source.value());
        stale.set_name(StrCat(source_, "/", i));
        stale.set_cause(loss);
      };
    load.needs_state = true;
    load.add_tail = [this](LogTail& tail, const LoadedImage& loaded) {
      EndTransactions(loaded.state, state_.markers(), &tail);
      // The topic has a new id, so its producers begin again.
      tail.Add(EntryKind::kMeta, EncodeMeta(ProducerExpiry{tail.end().append_time + 1}));
      return absl::OkStatus();
    };
    created_.push_back(placement.group);
    jobs_.Add(source, LogLoader::AsJob(loader, std::move(load)));
  }
  jobs_.Run([this](const absl::Status& status) {
    if (!status.ok()) return Finish(status);
    parts_.home.RunAt(serves_from_, lifetime_.Guard([this] { Create(); }));
  });
}

void TopicRestore::Create() {
  // Another controller's collector may have taken the copied segments for those of a deleted topic.
  if (TierSettingsOf(topic_.config).enabled && ControllerTerm(parts_.view) != controller_term_)
    return Finish(MakeError(Reason::NOT_LEADER, "the controller changed during the restore"));
  Controller::TopicDone next = lifetime_.GuardOn(
      parts_.home, [this](const absl::StatusOr<TopicRef>& topic) { Finish(topic.status()); });
  parts_.host.ShardOf(kMetadataGroup)
      .Post([find = parts_.controller, topic = topic_, next = std::move(next)]() mutable {
        Controller* controller = find();
        if (controller == nullptr) return next(NoController());
        controller->AdoptTopic(topic, std::move(next));
      });
}

// If the outcome is unknown, the topic may exist and own the logs.
void TopicRestore::Finish(const absl::Status& status) {
  if (losses_ > kMostListedLosses)
    answer_.add_losses(StrCat("and ", losses_ - kMostListedLosses, " more losses"));
  if (status.ok()) return std::exchange(reply_, nullptr)(std::move(answer_));
  if (ReasonOf(status) != Reason::OUTCOME_UNKNOWN)
    for (const GroupId group : created_)
      parts_.host.Remove(group, ReplicaEpoch(UINT32_MAX), [](const absl::Status&) {});
  std::exchange(reply_, nullptr)(status);
}

}  // namespace varve::server
