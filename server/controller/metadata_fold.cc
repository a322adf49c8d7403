#include "server/controller/metadata_fold.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/cluster/broker_settings.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/stored_settings.h"
#include "server/cluster/topic_defaults.h"
#include "server/security/security_store.h"
#include "varve/state/v1/backup.pb.h"
#include "varve/state/v1/metadata.pb.h"

namespace varve::server {
namespace {

namespace state = varve::state::v1;

ClusterAccess ClusterAccessOf(const Catalogue& catalogue) {
  const ClusterSettings& settings = catalogue.settings();
  const std::shared_ptr<const StoredSettings> stored = settings.stored();
  // A new cluster stores its settings with its first entry.
  if (stored == nullptr) return {.from_earlier_release = !catalogue.generation().empty()};
  const ClusterSettingRow& row = RowOf(ClusterSetting::kAuthentication);
  return {.mode = static_cast<AuthenticationMode>(NumberIn(row, stored->ValueOf(row))),
          .plaintext_passwords = settings.Flag(ClusterSetting::kAllowPlaintextPasswords),
          .from_earlier_release = stored->upgraded()};
}

std::vector<SecurityRecord> SecurityRecordsIn(const std::vector<KeyedChange>& records) {
  const std::string prefix = EntityTypePrefix(EntityType::kSecurity);
  std::vector<SecurityRecord> out;
  for (const KeyedChange& record : records)
    if (record.key.starts_with(prefix))
      out.push_back({record.key.substr(prefix.size()), record.value});
  return out;
}

}  // namespace

std::vector<KeyedChange> KeyedChanges(const std::vector<EntityChange>& changes) {
  std::vector<KeyedChange> out;
  out.reserve(changes.size());
  for (const EntityChange& change : changes)
    out.push_back({EncodeEntityKey(change.key), change.value});
  return out;
}

std::shared_ptr<const StoredSettings> PeekClusterSettings(storage::StateStore& store) {
  const auto fold = store.FindFold(kMetadataGroup);
  if (!fold.ok() || !fold->has_value()) return nullptr;
  const auto value =
      store.Get(kMetadataGroup, (*fold)->generation, EncodeEntityKey(ClusterSettingsKey()));
  if (!value.ok() || !value->has_value()) return nullptr;
  absl::StatusOr<StoredSettings> settings = StoredSettings::Decode(**value);
  return settings.ok() ? std::make_shared<const StoredSettings>(*std::move(settings)) : nullptr;
}

MetadataFold::MetadataFold(storage::StateStore& store, Catalogue& catalogue, ClusterView& view,
                           SecurityStore& security, uint32_t max_feature_level)
    : stored_(store, kMetadataGroup),
      catalogue_(catalogue),
      view_(view),
      security_(security),
      max_feature_level_(max_feature_level) {}

// A state that is rebuilt while the broker runs stays hidden until it is as new as the one shown.
absl::Status MetadataFold::Load(Index complete_from) {
  VARVE_RETURN_IF_ERROR(stored_.Load());
  if (position().applied < std::max(complete_from, catalogue_.revision())) return absl::OkStatus();
  return ShowAll().status();
}

absl::Status MetadataFold::Restart(Index complete_from) {
  VARVE_RETURN_IF_ERROR(stored_.Restart());
  if (std::max(complete_from, catalogue_.revision()) > Index{}) return absl::OkStatus();
  return ShowAll().status();
}

absl::StatusOr<MetadataChanges> MetadataFold::ShowAll() {
  const std::map<NodeId, BrokerRecord> brokers = std::exchange(brokers_, {});
  removed_groups_.clear();
  if (settings_ != nullptr) settings_->Clear();
  topic_defaults_ = {};
  cluster_settings_ = nullptr;
  std::map<TopicId, Draft> drafts;
  MetadataChanges changes;
  changes.brokers = true;
  std::vector<SecurityRecord> security;
  catalogue_.BeginChange();
  for (const auto& [name, mirror] : catalogue_.Mirrors()) catalogue_.PutMirror(name, nullptr);
  VARVE_RETURN_IF_ERROR(
      stored_.ForEach([&](std::string_view key, std::string_view value) -> absl::Status {
        VARVE_ASSIGN_OR_RETURN(const EntityKey entity, DecodeEntityKey(key));
        if (entity.type == EntityType::kSecurity)
          security.push_back({entity.security, std::string(value)});
        return ReadEntity(entity, value, &drafts, &changes);
      }));
  VARVE_RETURN_IF_ERROR(security_.Replace(position().applied, security));
  for (const auto& [node, record] : brokers)
    if (!brokers_.contains(node)) view_.RemoveBroker(node);
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX))
    if (!drafts.contains(topic->id)) catalogue_.Remove(topic->id);
  VARVE_RETURN_IF_ERROR(Publish(std::move(drafts), &changes));
  catalogue_.EndChange(position().applied);
  security_.SetClusterAccess(position().applied, ClusterAccessOf(catalogue_));
  return changes;
}

absl::StatusOr<MetadataChanges> MetadataFold::Apply(const Entry& entry, Index complete_from) {
  VARVE_ASSIGN_OR_RETURN(std::vector<KeyedChange> records, DecodeKeyedEntry(entry));
  complete_from = std::max(complete_from, catalogue_.revision());
  if (position().applied < complete_from) {
    VARVE_RETURN_IF_ERROR(stored_.Apply(entry, std::move(records)));
    if (position().applied < complete_from) return MetadataChanges{};
    return ShowAll();
  }
  MetadataChanges changes;
  std::map<TopicId, Draft> drafts;
  catalogue_.BeginChange();
  for (const KeyedChange& record : records)
    VARVE_RETURN_IF_ERROR(ReadRecord(record, &drafts, &changes));
  VARVE_RETURN_IF_ERROR(security_.Apply(entry.header.last_index, SecurityRecordsIn(records)));
  VARVE_RETURN_IF_ERROR(stored_.Apply(entry, std::move(records)));
  // Changes are rare: whoever looks at the store sees the newest. Without room it is done later.
  if (absl::Status stored = stored_.Store(); !stored.ok() && ReasonOf(stored) != Reason::NO_SPACE)
    return stored;
  VARVE_RETURN_IF_ERROR(Publish(std::move(drafts), &changes));
  catalogue_.EndChange(position().applied);
  security_.SetClusterAccess(position().applied, ClusterAccessOf(catalogue_));
  return changes;
}

absl::Status MetadataFold::ReadRecord(const KeyedChange& record, std::map<TopicId, Draft>* drafts,
                                      MetadataChanges* changes) {
  VARVE_ASSIGN_OR_RETURN(const EntityKey entity, DecodeEntityKey(record.key));
  if (record.value) return ReadEntity(entity, *record.value, drafts, changes);
  RemoveEntity(entity);
  return absl::OkStatus();
}

absl::Status MetadataFold::ReadEntity(const EntityKey& key, std::string_view value,
                                      std::map<TopicId, Draft>* drafts, MetadataChanges* changes) {
  switch (key.type) {
    case EntityType::kCluster: {
      state::ClusterValue cluster;
      if (!cluster.ParseFromArray(value.data(), static_cast<int>(value.size())))
        return MakeError(Reason::DATA_LOSS, "the cluster value does not parse (", value.size(),
                         " bytes)");
      if (!cluster_.Read(cluster.cluster_id()))
        return MakeError(Reason::DATA_LOSS, "the cluster id has ", cluster.cluster_id().size(),
                         " bytes");
      VARVE_RETURN_IF_ERROR(AdoptFeatureLevel(cluster.feature_level()));
      if (DirectoryId id; id.Read(cluster.generation())) catalogue_.SetGeneration(id);
      has_cluster_ = true;
      next_group_ = std::max(next_group_, GroupId(cluster.next_group_id()));
      next_producer_ = std::max(next_producer_, cluster.next_producer_id());
      return absl::OkStatus();
    }
    case EntityType::kTopic: {
      VARVE_ASSIGN_OR_RETURN((*drafts)[key.topic].topic, ReadTopicValue(key.topic, value));
      return absl::OkStatus();
    }
    case EntityType::kPartition: {
      VARVE_ASSIGN_OR_RETURN((*drafts)[key.topic].partitions[key.partition],
                             ReadPartitionValue(value));
      return absl::OkStatus();
    }
    case EntityType::kRemovedGroup: {
      VARVE_ASSIGN_OR_RETURN(removed_groups_[key.group], ReadRemovedGroupValue(value));
      changes->removed_groups[key.group] = removed_groups_[key.group];
      return absl::OkStatus();
    }
    case EntityType::kBroker:
      changes->brokers = true;
      return ReadBroker(key.node, value);
    case EntityType::kFeatureLevel: {
      VARVE_ASSIGN_OR_RETURN(const uint32_t level, ReadFeatureLevelValue(value));
      return AdoptFeatureLevel(level);
    }
    case EntityType::kBrokerSetting:
      return ReadBrokerSetting(key, value);
    case EntityType::kObjectStore:
      return ReadObjectStore(value);
    case EntityType::kMirror:
      return ReadMirror(key.setting, value);
    case EntityType::kSecurity:  // The SecurityStore takes those of an entry together.
      return absl::OkStatus();
  }
  return MakeError(Reason::DATA_LOSS, "unknown entity type");
}

absl::Status MetadataFold::ReadBrokerSetting(const EntityKey& key, std::string_view value) {
  if (IsTopicDefaultsKey(key)) {
    VARVE_ASSIGN_OR_RETURN(topic_defaults_, ReadTopicDefaults(value));
  } else if (IsClusterSettingsKey(key)) {
    VARVE_ASSIGN_OR_RETURN(StoredSettings settings, StoredSettings::Decode(value));
    cluster_settings_ = std::make_shared<const StoredSettings>(std::move(settings));
  } else if (settings_ != nullptr) {
    settings_->Set(key.node, key.setting, std::string(value));
  }
  return absl::OkStatus();
}

absl::Status MetadataFold::ReadObjectStore(std::string_view value) {
  state::ObjectStoreValue store;
  if (!store.ParseFromArray(value.data(), static_cast<int>(value.size())))
    return MakeError(Reason::DATA_LOSS, "the value for the object store does not parse");
  object_store_ = value;
  catalogue_.SetStoreToken(store.token());
  InheritedHistory history{store.inherited().store_url(), store.inherited().point_key(), {}};
  for (const uint64_t group : store.inherited().group_ids()) history.groups.emplace(group);
  catalogue_.SetRestoreSource(
      store.has_inherited() ? std::make_shared<InheritedHistory>(std::move(history)) : nullptr,
      store.has_origin() ? std::make_shared<state::BackupOrigin>(store.origin()) : nullptr);
  return absl::OkStatus();
}

absl::Status MetadataFold::ReadMirror(const std::string& name, std::string_view value) {
  auto mirror = std::make_shared<state::MirrorValue>();
  if (!mirror->ParseFromArray(value.data(), static_cast<int>(value.size())))
    return MakeError(Reason::DATA_LOSS, "the value of mirror ", name, " does not parse");
  catalogue_.PutMirror(name, std::move(mirror));
  return absl::OkStatus();
}

absl::Status MetadataFold::AdoptFeatureLevel(uint32_t level) {
  if (level > max_feature_level_)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "the cluster is at feature level ", level,
                     ", and this broker supports only level ", max_feature_level_,
                     ": run a newer version");
  catalogue_.RaiseFeatureLevel(level);
  return absl::OkStatus();
}

// Who has left is not among the brokers any more.
absl::Status MetadataFold::ReadBroker(NodeId node, std::string_view value) {
  VARVE_ASSIGN_OR_RETURN(const BrokerRecord broker, ReadBrokerValue(node, value));
  brokers_[node] = broker;
  if (broker.duty == BrokerDuty::kLeft) {
    view_.RemoveBroker(node);
  } else {
    view_.PutBroker(broker.info);
    const bool leaves = broker.duty == BrokerDuty::kLeaving;
    view_.SetLeaving(node, leaves ? std::optional(broker.replacement) : std::nullopt);
    view_.SetMaintenance(node, broker.maintenance);
  }
  return absl::OkStatus();
}

void MetadataFold::RemoveEntity(const EntityKey& key) {
  if (key.type == EntityType::kTopic) catalogue_.Remove(key.topic);
  if (key.type == EntityType::kMirror) catalogue_.PutMirror(key.setting, nullptr);
  if (key.type == EntityType::kRemovedGroup) removed_groups_.erase(key.group);
  if (IsTopicDefaultsKey(key)) topic_defaults_ = {};
  if (key.type == EntityType::kBrokerSetting && settings_ != nullptr)
    settings_->Unset(key.node, key.setting);
  if (key.type != EntityType::kBroker) return;
  brokers_.erase(key.node);
  view_.RemoveBroker(key.node);
}

// A new topic and its partitions are written together; a partition alone replaces one of a known
// topic, a topic alone its settings. New defaults of the cluster change every topic.
absl::Status MetadataFold::Publish(std::map<TopicId, Draft> drafts, MetadataChanges* changes) {
  catalogue_.settings().SetStored(cluster_settings_);
  if (topic_defaults_ != catalogue_.topic_defaults()) {
    catalogue_.SetTopicDefaults(topic_defaults_);
    for (const TopicRef& topic : catalogue_.List("", SIZE_MAX))
      if (!IsInternalTopic(topic->name)) drafts.try_emplace(topic->id);
  }
  for (auto& [id, draft] : drafts) {
    const TopicRef known = catalogue_.FindById(id);
    if (draft.topic && known) {  // new settings: the partitions stay where they are
      const size_t count = std::min(known->partitions.size(), draft.topic->partitions.size());
      std::copy_n(known->partitions.begin(), count, draft.topic->partitions.begin());
    }
    if (!draft.topic) {
      if (!known)
        return MakeError(Reason::DATA_LOSS, "a partition of topic ", id.ToString(),
                         ", which does not exist");
      draft.topic = std::make_shared<TopicEntry>(*known);
    }
    for (auto& [number, placement] : draft.partitions) {
      if (number.value() >= draft.topic->partitions.size())
        return MakeError(Reason::DATA_LOSS, "partition ", number, " of topic \"", draft.topic->name,
                         "\", which has ", draft.topic->partitions.size());
      draft.topic->partitions[number.value()] = std::move(placement);
    }
    for (size_t i = 0; i < draft.topic->partitions.size(); ++i)
      if (draft.topic->partitions[i].group == GroupId{})
        return MakeError(Reason::DATA_LOSS, "topic \"", draft.topic->name, "\" lacks partition ",
                         i);
    if (!IsInternalTopic(draft.topic->name))
      draft.topic->config = WithDefaults(draft.topic->config, topic_defaults_);
    changes->put_topics.push_back(draft.topic);
    catalogue_.Put(std::move(draft.topic));
  }
  return absl::OkStatus();
}

}  // namespace varve::server
