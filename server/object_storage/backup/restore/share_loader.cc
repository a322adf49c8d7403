#include "server/object_storage/backup/restore/share_loader.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/new_history.h"
#include "server/cluster/topic_settings.h"
#include "server/object_storage/backup/restore/history_copy.h"
#include "server/object_storage/backup/restore/restored_mirrors.h"
#include "server/object_storage/backup/restore/restored_policies.h"

namespace varve::server {
namespace {

// An extent of release 0.2.0 does not say where it ends.
std::optional<Offset> EndOf(const stored::LogImage* image) {
  if (image == nullptr) return Offset{};
  if (image->extents().empty()) return Offset(image->cut().start_offset());
  const stored::LogExtent& last = *image->extents().rbegin();
  if (!last.has_next_offset() || last.last_index() != image->cut().last_index())
    return std::nullopt;
  return Offset(last.next_offset());
}

// A mirrored topic has the offsets of its source until its promotion.
int64_t GapOf(const TopicEntry& topic, const RestorePlan& plan, const Manifest& point) {
  if (IsInternalTopic(topic.name) || topic.mirrored) return 0;
  return WithPendingGap(plan.offset_gap(), topic, point);
}

}  // namespace

ShareLoader::ShareLoader(const RestoreParts& parts, const RestoreOptions& options,
                         ObjectStore& source, ObjectStore* own_store, const Manifest& point)
    : parts_(parts),
      options_(options),
      point_(point),
      self_{parts.directory.identity().node, ReplicaEpoch(1)},
      state_({source, parts.home}, point, LossesOf(kMetadataGroup)),
      loader_{source, NameOf(point), parts.directory, parts.home, Term{}, own_store},
      jobs_(parts.home, PartitionNames(point)) {}

AsyncStatus ShareLoader::Read(std::set<std::string> omitted) {
  VARVE_CO_RETURN_IF_ERROR(co_await state_.Read());
  VARVE_CO_ASSIGN_OR_RETURN(topics_, state_.Topics());
  std::erase_if(topics_, [&](const TopicEntry& topic) { return omitted.contains(topic.name); });
  const std::map<GroupId, std::string> covered = PartitionNames(point_);
  for (TopicEntry& topic : topics_) {
    PlaceRestoredTopic(self_, options_.brokers, &topic);
    for (const PartitionPlacement& placement : topic.partitions) {
      if (!covered.contains(placement.group))
        co_return MakeError(Reason::DATA_LOSS, "the restore point lacks topic \"", topic.name,
                            "\"");
      const stored::LogImage* image = FindImage(point_, placement.group);
      if (image != nullptr && image->cut().archive_bytes() > 0 && loader_.own_store == nullptr)
        co_return AddContext(NoStoreForArchive(), StrCat("topic \"", topic.name, "\""));
    }
  }
  co_return absl::OkStatus();
}

uint64_t ShareLoader::ReplicatedBytes() const {
  uint64_t bytes = 0;
  for (const TopicEntry& topic : topics_) {
    const uint64_t replicas = IsInternalTopic(topic.name)
                                  ? std::min(options_.brokers, kMaxDefaultReplicas)
                                  : std::max<uint64_t>(topic.promised_replication_factor, 1);
    for (const PartitionPlacement& placement : topic.partitions)
      if (const stored::LogImage* image = FindImage(point_, placement.group))
        bytes += replicas * ImageBytes(*image);
  }
  return bytes;
}

// A stale partition that was never uploaded has no image, and begins empty on the first broker.
AsyncStatus ShareLoader::Load(const RestorePlan& plan, stored::RestoreShare* share) {
  generation_.Read(plan.generation());
  loader_.term = Term(plan.term());
  loader_.own_generation = generation_;
  loader_.defers_archive = plan.defers_history() && !options_.accept_loss;
  share->clear_loaded_group_ids();
  share->clear_loaded_times_ms();
  share->set_has_read_point(true);
  const std::map<GroupId, NodeId> nodes = NodesOfLogs(point_, plan);
  const std::map<GroupId, std::string> names = PartitionNames(point_);
  // Without a gap, such a partition repeats its offsets, so its groups must begin at 0.
  // Only the first broker has a topic without any image among `topics_`.
  VARVE_CO_ASSIGN_OR_RETURN(const std::vector<TopicEntry> all, state_.Topics());
  for (const TopicEntry& topic : all)
    if (GapOf(topic, plan, point_) == 0)
      for (uint32_t i = 0; i < topic.partitions.size(); ++i)
        if (!nodes.contains(topic.partitions[i].group)) gaps_[{topic.id, PartitionId(i)}] = {};
  for (TopicEntry& topic : topics_) {
    const int64_t gap = GapOf(topic, plan, point_);
    for (uint32_t i = 0; i < topic.partitions.size(); ++i) {
      PartitionPlacement& placement = topic.partitions[i];
      const auto node = nodes.find(placement.group);
      if (node == nodes.end()) {
        if (!IsInternalTopic(topic.name) && NodeId(plan.shares(0).node()) == self_.node)
          jobs_.Add(placement.group,
                    LogLoader::AsJob(
                        loader_, LoadOfGapAlone(placement.group, placement.founders.front(), gap)));
        continue;
      }
      placement.founders.front().node = placement.replicas.front().replica.node = node->second;
      if (const auto end = EndOf(FindImage(point_, placement.group)); end && gap > 0)
        gaps_[{topic.id, PartitionId(i)}] = {*end, *end + gap};
      if (node->second == self_.node) AddLog(placement, names.at(placement.group), gap, share);
    }
  }
  NoteProgress(0);
  co_return ExplainUncopiedHistory(point_, co_await jobs_.Run());
}

// Records the offset gap in the topics' metadata, and tells the operator where the partitions end.
void ShareLoader::RecordEnds(int64_t planned_gap, std::vector<TopicEntry>* topics) const {
  const auto report = [this](const std::string& what, const std::string& text) {
    options_.warn(what, MakeErrorText(Reason::OFFSET_NOT_AVAILABLE, text));
  };
  for (TopicEntry& topic : *topics) {
    if (IsInternalTopic(topic.name)) continue;
    const int64_t gap = WithPendingGap(planned_gap, topic, point_);
    std::map<PartitionId, Offset> ends;
    for (uint32_t i = 0; i < topic.partitions.size(); ++i) {
      const std::optional<Offset> end = EndOf(FindImage(point_, topic.partitions[i].group));
      if (end) ends[PartitionId(i)] = *end;
      if (end && !topic.mirrored) topic.RecordGap(i, *end, gap);
      topic.partitions[i].recovery_term = loader_.term;
    }
    RecordPendingGap(planned_gap, point_, &topic);
    const char* const when = topic.mirrored ? " once the topic is promoted" : "";
    report(gap == 0 ? "a topic is restored" : StrCat("new records follow an offset gap", when),
           DescribeEnds(topic.name, ends, gap));
  }
  report("check the consumers", DescribeRisk(planned_gap, "restore.offset_gap=random"));
}

void ShareLoader::AddLog(const PartitionPlacement& placement, const std::string& name, int64_t gap,
                         stored::RestoreShare* share) {
  const GroupId group = placement.group;
  LogLoad load{
      .group = group,
      .replica = placement.founders.front(),
      .image = FindImage(point_, group),
      .report_loss = AboutPartition(LossesOf(group), name),
      .report_placeholder = AboutPartition(
          [this, group](const std::string& loss) { earlier_losses_.Note(group, loss); }, name),
      .on_loaded = [this](uint64_t bytes) { NoteProgress(bytes); },
      .on_complete =
          [share, group](WallTime time) {
            share->add_loaded_group_ids(group.value());
            share->add_loaded_times_ms(time.value());
          },
      .before_install =
          [this, group] {
            VARVE_RETURN_IF_ERROR(earlier_losses_.Save(group));
            return losses_.Save(group);
          },
      .offset_gap = gap};
  total_bytes_ += loader_.defers_archive ? ImageBytes(*load.image) : HistoryBytes(*load.image);
  PlanTail(&load);
  loaded_.push_back(group);
  jobs_.Add(group, LogLoader::AsJob(loader_, std::move(load)));
}

void ShareLoader::NoteProgress(uint64_t bytes) {
  bytes_ = std::min(bytes_ + bytes, total_bytes_);
  if (options_.progress) options_.progress({point_, bytes_, total_bytes_});
}

void ShareLoader::PlanTail(LogLoad* load) const {
  const GroupId group = load->group;
  const auto is_among = [group](GroupId first, uint32_t count) {
    return group >= first && group < first + count;
  };
  if (is_among(kFirstTransactionsPartition, kTransactionsPartitions)) {
    load->keeps_key = [](std::string_view /*key*/) { return true; };
    load->add_tail = [this, group](LogTail& tail, const LoadedImage& loaded) {
      return FenceProducers(generation_, loaded.values,
                            static_cast<uint32_t>(group - kFirstTransactionsPartition), &tail);
    };
  } else if (is_among(kFirstGroupsPartition, kGroupsPartitions)) {
    load->keeps_key = [](std::string_view key) { return IsMembershipKey(key) || IsOffsetKey(key); };
    load->add_tail = [this](LogTail& tail, const LoadedImage& loaded) {
      VARVE_RETURN_IF_ERROR(MoveOffsetsOverGaps(loaded.values, gaps_, &tail));
      return FenceGroupMembers(loaded.values, parts_.clock.Wall(),
                               loaded.damaged || state_.strands_transactions(), &tail);
    };
  } else if (group == kRoutesPartition && load->report_loss) {
    load->keeps_key = MayBePolicyKey;
    load->add_tail = [report = load->report_loss](LogTail& tail, const LoadedImage& loaded) {
      return loaded.damaged ? SuspendPolicyLimits(loaded.values, report, &tail) : absl::OkStatus();
    };
  } else if (group >= kFirstTopicGroup && state_.strands_transactions()) {
    load->needs_state = true;
    load->add_tail = [this](LogTail& tail, const LoadedImage& loaded) {
      EndTransactions(loaded.state, state_.markers(), &tail);
      return absl::OkStatus();
    };
  }
}

// The other brokers are members from the start, so that a directory which replaces one of theirs
// cannot pass an empty log for the loaded one.
NewMetadata ShareLoader::DescribeCluster(const RestorePlan& plan) const {
  NewMetadata next{parts_.directory.identity(), self_,
                   Index(FindImage(point_, kMetadataGroup)->cut().last_index()),
                   std::min(WallTime(point_.time_ms()), parts_.clock.Wall())};
  for (const stored::RestoreShare& share : plan.shares()) {
    if (NodeId(share.node()) == self_.node) continue;
    BrokerRecord& broker = next.brokers.emplace_back();
    broker.info.node = NodeId(share.node());
    broker.info.directory.Read(share.directory_id());
    broker.info.peer_address = share.peer_address();
    broker.info.max_feature_level = share.max_feature_level();
    broker.info.rack = share.rack();
    broker.metadata_epoch = self_.epoch;
    broker.joined = parts_.clock.Wall();
  }
  stored::InheritedHistoryValue& inherited = *next.store.mutable_inherited();
  inherited.set_store_url(loader_.store.url());
  inherited.set_point_key(plan.point_key());
  for (const auto& [group, node] : NodesOfLogs(point_, plan))
    if (plan.defers_history() && FindImage(point_, group)->cut().archive_bytes() > 0)
      inherited.add_group_ids(group.value());
  if (inherited.group_ids().empty()) next.store.clear_inherited();
  if (point_.has_lineage())
    *next.store.mutable_origin() = OriginAfterRestore(point_, parts_.clock.Wall());
  return next;
}

AsyncStatus ShareLoader::LoadMetadata(const RestorePlan& plan) {
  std::map<GroupId, WallTime> times;
  for (const stored::RestoreShare& share : plan.shares())
    for (int i = 0; i < share.loaded_group_ids_size(); ++i)
      times[GroupId(share.loaded_group_ids(i))] = WallTime(share.loaded_times_ms(i));
  for (TopicEntry& topic : topics_)
    for (PartitionPlacement& placement : topic.partitions)
      if (const auto time = times.find(placement.group); time != times.end())
        placement.created = time->second;
  LogLoad load{kMetadataGroup, self_, FindImage(point_, kMetadataGroup), /*copies_entries=*/false};
  std::vector<TopicEntry> topics = topics_;
  RecordEnds(plan.offset_gap(), &topics);
  load.add_tail = [this, topics = std::move(topics), next = DescribeCluster(plan)](
                      LogTail& tail, const LoadedImage& /*loaded*/) {
    return WriteMetadata(state_.metadata(), topics, next, &tail);
  };
  load.before_install = [this] { return losses_.Save(kMetadataGroup); };
  loaded_.insert(loaded_.begin(), kMetadataGroup);
  jobs_.Add(kMetadataGroup, LogLoader::AsJob(loader_, std::move(load)));
  return jobs_.Run();
}

LossReport ShareLoader::LossesOf(GroupId group) {
  if (!options_.accept_loss) return {};
  return [this, group](const std::string& loss) { losses_.Note(group, loss); };
}

absl::Status ShareLoader::ReportLosses() {
  VARVE_ASSIGN_OR_RETURN(const std::vector<std::string> losses, losses_.Read(loaded_));
  VARVE_ASSIGN_OR_RETURN(const std::vector<std::string> earlier, earlier_losses_.Read(loaded_));
  if (!losses.empty() && !options_.accept_loss)
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "an earlier run of this restore has accepted a loss (", losses.front(),
                     "): set restore.accept_loss=true again, or empty ", parts_.path);
  for (const std::string& loss : losses) options_.accept_loss(loss);
  if (const auto& report =
          options_.accept_loss ? options_.accept_loss : options_.report_placeholder)
    for (const std::string& loss : earlier) report(loss);
  return absl::OkStatus();
}

}  // namespace varve::server
