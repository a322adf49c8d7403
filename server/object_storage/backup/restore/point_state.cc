#include "server/object_storage/backup/restore/point_state.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_lineage.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/metadata_fold.h"
#include "varve/state/v1/metadata.pb.h"

namespace varve::server {
namespace {

// The topic and partition records that are left of damaged metadata. Some may be outdated.
struct SurvivingRecords {
  std::map<TopicId, TopicEntry> topics;
  std::map<GroupId, std::pair<TopicId, PartitionPlacement>> partitions;
  std::set<TopicId> placed;  // the topics of `partitions`
  TopicConfig defaults;

  absl::Status Read(const KeyedValues& metadata) {
    for (const auto& [key, value] : metadata) {
      VARVE_ASSIGN_OR_RETURN(const EntityKey entity, DecodeEntityKey(key));
      if (entity.type == EntityType::kTopic) {
        VARVE_ASSIGN_OR_RETURN(const auto topic, ReadTopicValue(entity.topic, value));
        topics[entity.topic] = *topic;
      } else if (entity.type == EntityType::kPartition) {
        VARVE_ASSIGN_OR_RETURN(const PartitionPlacement placement, ReadPartitionValue(value));
        partitions[placement.group] = {entity.topic, placement};
        placed.insert(entity.topic);
      } else if (IsTopicDefaultsKey(entity)) {
        VARVE_ASSIGN_OR_RETURN(defaults, ReadTopicDefaults(value));
      }
    }
    return absl::OkStatus();
  }

  // A record of the same name with other partitions belongs to a topic that was deleted.
  [[nodiscard]] TopicId IdOf(const stored::ManifestTopic& listed) const {
    for (const uint64_t group : listed.group_ids())
      if (const auto at = partitions.find(GroupId(group)); at != partitions.end())
        return at->second.first;
    const TopicEntry* newest = nullptr;
    for (const auto& [id, topic] : topics)
      if (topic.name == listed.name() && !placed.contains(id) &&
          (newest == nullptr || topic.created > newest->created))
        newest = &topic;
    return newest != nullptr ? newest->id : TopicId{};
  }

  [[nodiscard]] PartitionPlacement PlacementOf(GroupId group) const {
    constexpr uint32_t kLostReplicaEpochs = 10'000;
    const auto at = partitions.find(group);
    PartitionPlacement placement =
        at != partitions.end() ? at->second.second : PartitionPlacement{};
    placement.group = group;
    placement.last_epoch = placement.last_epoch + kLostReplicaEpochs;
    return placement;
  }
};

// Turns retention and compaction off, and returns the values that it has replaced.
std::string SuspendDeletion(TopicConfig* config) {
  std::string replaced;
  const auto replace = [&](std::string_view name, int64_t value) {
    const int64_t former = EffectiveSetting(name, *config);
    if (former == value) return;
    replaced += StrCat(replaced.empty() ? "" : ", ", name, "=", former);
    SetTopicSetting(name, StrCat(value), config).IgnoreError();  // The values are in range.
  };
  replace("retention.ms", kUnlimited);
  replace("retention.bytes", kUnlimited);
  if (IsCompacted(*config)) replace("min.compaction.lag.ms", kLongestSettingMs);
  return replaced;
}

std::string SuspendedDeletion(const std::string& subject, const std::string& replaced) {
  return StrCat(subject, ": later settings or defaults may be lost, so no record is deleted until ",
                "you set these again: ", replaced);
}

}  // namespace

AsyncStatus PointState::Read() {
  PartitionJobs jobs(store_.home(), PartitionNames(point_));
  jobs.Add(kMetadataGroup, [this] { return ReadMetadata(); });
  for (uint32_t i = 0; i < kTransactionsPartitions; ++i)
    if (const auto* image = FindImage(point_, kFirstTransactionsPartition + i))
      jobs.Add(kFirstTransactionsPartition + i, [this, image] { return ReadTransactions(*image); });
  VARVE_CO_RETURN_IF_ERROR(co_await jobs.Run());
  co_return Complete();
}

AsyncStatus PointState::ReadMetadata() {
  ImageReader reader(store_, NameOf(point_).generation, *FindImage(point_, kMetadataGroup));
  if (report_)
    reader.SkipDamage([this](const stored::LogExtent* extent, const absl::Status& why) {
      if (extent == nullptr) return;
      metadata_damaged_ = true;
      metadata_before_loss_ = metadata_;
      report_(StrCat(
          "the metadata: entries ", extent->first_index(), " to ", extent->last_index(),
          " are lost, so users, passwords, ACLs, quotas, virtual hosts, topic defaults "
          "and settings may be missing or outdated, and revoked access may be granted again (",
          MessageOf(why), ")"));
    });
  co_return co_await reader.ReadAll(&metadata_);
}

AsyncStatus PointState::ReadTransactions(const stored::LogImage& image) {
  ImageReader reader(store_, NameOf(point_).generation, image);
  if (report_)
    reader.SkipDamage([this](const stored::LogExtent* /*extent*/, const absl::Status& /*why*/) {
      transactions_damaged_ = true;
    });
  co_return co_await reader.ReadAll(&transactions_);
}

absl::Status PointState::Complete() {
  if (!transactions_damaged_) {
    VARVE_ASSIGN_OR_RETURN(markers_, FindPendingMarkers(transactions_));
  }
  transactions_.clear();
  // A restore raises the level despite upgrade.hold, because the backup itself stays as it is.
  std::string& value = metadata_[EncodeEntityKey(ClusterKey())];
  stored::ClusterValue cluster;
  if (!cluster.ParseFromString(value)) {
    if (!metadata_damaged_) return absl::OkStatus();  // The reader of the value reports it.
    cluster.Clear();
  }
  cluster.set_feature_level(std::max(cluster.feature_level(), kLeastFeatureLevel));
  if (metadata_damaged_)
    for (const stored::LogImage& image : point_.logs())
      cluster.set_next_group_id(std::max(cluster.next_group_id(), image.cut().group_id() + 1));
  value = cluster.SerializeAsString();
  for (const KeyedChange& change : KeyedChanges({FeatureLevelChange(cluster.feature_level())}))
    metadata_[change.key] = *change.value;
  if (!metadata_damaged_) return absl::OkStatus();
  defaults_current_ = IsCurrent(TopicDefaultsKey());
  return defaults_current_ ? absl::OkStatus() : SuspendDeletionInDefaults();
}

bool PointState::IsCurrent(const EntityKey& key) const {
  const std::string encoded = EncodeEntityKey(key);
  const auto now = metadata_.find(encoded);
  const auto before = metadata_before_loss_.find(encoded);
  return now != metadata_.end() &&
         (before == metadata_before_loss_.end() || before->second != now->second);
}

absl::Status PointState::SuspendDeletionInDefaults() {
  const auto at = metadata_.find(EncodeEntityKey(TopicDefaultsKey()));
  if (at == metadata_.end()) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(TopicConfig defaults, ReadTopicDefaults(at->second));
  const std::string replaced = SuspendDeletion(&defaults);
  if (replaced.empty()) return absl::OkStatus();
  at->second = *TopicDefaultsChange(defaults).value;
  report_(SuspendedDeletion("the topic defaults", replaced));
  return absl::OkStatus();
}

absl::StatusOr<std::vector<TopicEntry>> PointState::Topics(const std::string& only) const {
  if (metadata_damaged_) return RecoverTopics(only);
  VARVE_ASSIGN_OR_RETURN(std::vector<TopicEntry> topics, ReadTopics(metadata_));
  std::erase_if(topics,
                [&](const TopicEntry& topic) { return !only.empty() && topic.name != only; });
  return topics;
}

// The manifest has the name and the partitions of every topic.
absl::StatusOr<std::vector<TopicEntry>> PointState::RecoverTopics(const std::string& only) const {
  SurvivingRecords records;
  VARVE_RETURN_IF_ERROR(records.Read(metadata_));
  std::vector<TopicEntry> topics;
  for (const stored::ManifestTopic& listed : point_.topics()) {
    if (listed.group_ids().empty() || (!only.empty() && listed.name() != only)) continue;
    const TopicId id = records.IdOf(listed);
    const auto defined = records.topics.find(id);
    TopicEntry& topic = topics.emplace_back(
        defined != records.topics.end() ? defined->second : UndefinedTopic(listed));
    if (!id.empty()) topic.id = id;
    topic.partitions.clear();
    for (const uint64_t group : listed.group_ids())
      topic.partitions.push_back(records.PlacementOf(GroupId(group)));
    if (HasRemoteSegments(listed)) topic.config.texts["remote.storage.enable"] = "true";
    if (IsInternalTopic(topic.name)) continue;
    topic.config = WithDefaults(topic.config, records.defaults);
    // A lost change may have raised a limit, or turned retention or compaction off.
    if (defaults_current_ && IsCurrent(TopicChange(topic).key)) continue;
    if (const std::string replaced = SuspendDeletion(&topic.config); !replaced.empty())
      report_(SuspendedDeletion(topic.name, replaced));
  }
  return topics;
}

bool PointState::HasRemoteSegments(const stored::ManifestTopic& listed) const {
  return std::ranges::any_of(listed.group_ids(), [this](uint64_t group) {
    const stored::LogImage* image = FindImage(point_, GroupId(group));
    return image != nullptr && image->cut().archive_bytes() > 0;
  });
}

TopicEntry PointState::UndefinedTopic(const stored::ManifestTopic& listed) const {
  constexpr uint32_t kReplicasOfUndefinedTopic = 3;
  TopicEntry topic;
  topic.name = listed.name();
  // The half of the id that differs between topics must be the one that names their lineage.
  topic.id = RestoredTopicId({NameOf(point_).generation.bytes}, NameOf(point_).generation,
                             GroupId(listed.group_ids(0)));
  std::rotate(topic.id.bytes.begin(), topic.id.bytes.begin() + kTopicLineageBytes,
              topic.id.bytes.end());
  topic.replication_factor = kReplicasOfUndefinedTopic;
  topic.created = WallTime(point_.time_ms());
  if (IsInternalTopic(topic.name)) {
    topic.config = InternalConfig();
    return topic;
  }
  // The lost settings may have overruled a default of the cluster that deletes records.
  topic.config.retention_ms = -1;
  topic.config.retention_bytes = -1;
  topic.config.cleanup_policy = static_cast<int64_t>(CleanupPolicy::kDelete);
  report_(
      StrCat(topic.name, ": the topic's settings are lost, so it has the defaults with ",
             "unlimited retention and no compaction; the offsets of its groups may be lost too"));
  return topic;
}

}  // namespace varve::server
