#include "server/controller/entity_key.h"

#include <utility>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr uint8_t kKeyVersion = 1;

void PutScope(std::string* out, std::string_view name_space) {
  VARVE_CHECK(name_space.size() <= 255, "namespace of ", name_space.size(), " bytes");
  out->push_back(static_cast<char>(name_space.size()));
  out->append(name_space);
}

// Namespace and topic id, which topic and partition keys share.
bool GetScope(ByteReader& in, EntityKey* key) {
  key->name_space = std::string(in.GetBytes(in.Get<uint8_t>()));
  return key->topic.Read(in.GetBytes(key->topic.bytes.size()));
}

}  // namespace

EntityKey ClusterKey() { return {.type = EntityType::kCluster}; }
EntityKey TopicKey(std::string name_space, TopicId topic) {
  return {.type = EntityType::kTopic, .name_space = std::move(name_space), .topic = topic};
}
EntityKey PartitionKey(std::string name_space, TopicId topic, PartitionId partition) {
  return {.type = EntityType::kPartition,
          .name_space = std::move(name_space),
          .topic = topic,
          .partition = partition};
}
EntityKey RemovedGroupKey(GroupId group) {
  return {.type = EntityType::kRemovedGroup, .group = group};
}

EntityKey BrokerKey(NodeId node) { return {.type = EntityType::kBroker, .node = node}; }
EntityKey FeatureLevelKey() { return {.type = EntityType::kFeatureLevel}; }
EntityKey ObjectStoreKey() { return {.type = EntityType::kObjectStore}; }
EntityKey MirrorKey(std::string name) {
  return {.type = EntityType::kMirror, .setting = std::move(name)};
}
EntityKey SecurityKey(std::string key) {
  return {.type = EntityType::kSecurity, .security = std::move(key)};
}
EntityKey BrokerSettingKey(NodeId node, std::string name) {
  return {.type = EntityType::kBrokerSetting, .node = node, .setting = std::move(name)};
}

std::string EntityTypePrefix(EntityType type) {
  return {static_cast<char>(type), static_cast<char>(kKeyVersion)};
}

std::string EncodeEntityKey(const EntityKey& key) {
  std::string out = EntityTypePrefix(key.type);
  switch (key.type) {
    case EntityType::kCluster:
    case EntityType::kFeatureLevel:
    case EntityType::kObjectStore:
      break;
    case EntityType::kTopic:
      PutScope(&out, key.name_space);
      out += key.topic.view();
      break;
    case EntityType::kPartition:
      PutScope(&out, key.name_space);
      out += key.topic.view();
      AppendBig<uint32_t>(&out, key.partition.value());
      break;
    case EntityType::kRemovedGroup:
      AppendBig<uint64_t>(&out, key.group.value());
      break;
    case EntityType::kBroker:
      AppendBig<uint32_t>(&out, key.node.value());
      break;
    case EntityType::kSecurity:
      out += key.security;
      break;
    case EntityType::kMirror:
      out += key.setting;
      break;
    case EntityType::kBrokerSetting:
      AppendBig<uint32_t>(&out, key.node.value());
      out += key.setting;
      break;
  }
  return out;
}

absl::StatusOr<EntityKey> DecodeEntityKey(std::string_view bytes) {
  ByteReader in(bytes);
  EntityKey key;
  const auto type = in.Get<uint8_t>();
  const auto version = in.Get<uint8_t>();
  if (type < 1 || type > static_cast<uint8_t>(EntityType::kMirror) || version != kKeyVersion)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "metadata key of type ", +type, " version ",
                     +version, " is not known to this version");
  key.type = static_cast<EntityType>(type);
  bool ok = true;
  switch (key.type) {
    case EntityType::kCluster:
    case EntityType::kFeatureLevel:
    case EntityType::kObjectStore:
      break;
    case EntityType::kTopic:
      ok = GetScope(in, &key);
      break;
    case EntityType::kPartition:
      ok = GetScope(in, &key);
      key.partition = PartitionId(in.GetBig<uint32_t>());
      break;
    case EntityType::kRemovedGroup:
      key.group = GroupId(in.GetBig<uint64_t>());
      break;
    case EntityType::kBroker:
    case EntityType::kBrokerSetting:
      key.node = NodeId(in.GetBig<uint32_t>());
      if (key.type == EntityType::kBrokerSetting) key.setting = in.GetBytes(in.remaining());
      break;
    case EntityType::kSecurity:
      key.security = in.GetBytes(in.remaining());
      break;
    case EntityType::kMirror:
      key.setting = in.GetBytes(in.remaining());
      break;
  }
  if (!ok || !in.ok() || in.remaining() != 0)
    return MakeError(Reason::DATA_LOSS, "metadata key of type ", +type, " has ", bytes.size(),
                     " bytes, which is not its length");
  return key;
}

}  // namespace varve::server
