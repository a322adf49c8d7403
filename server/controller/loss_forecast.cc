#include "server/controller/loss_forecast.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/cluster/broker_settings.h"
#include "server/cluster/catalogue.h"
#include "server/controller/lost_replicas.h"
#include "server/controller/metadata_fold.h"
#include "server/partition/state_machine/keyed_log.h"
#include "server/security/security_store.h"
#include "storage/state_store/state_store.h"

namespace varve::server {
namespace {

// A setting of node 0, because release 0.4.0 ignores settings that it does not know.
constexpr char kLostBrokersSetting[] = "recovery.lost_brokers";

EntityKey LostBrokersKey() { return BrokerSettingKey(NodeId{}, kLostBrokersSetting); }

}  // namespace

absl::StatusOr<std::string> ForecastLoss(std::span<const Entry> entries, Index consistent_from,
                                         const std::function<bool(NodeId)>& is_lost) {
  const auto store = storage::OpenMemoryStateStore(storage::NewMemoryStateDisk());
  Catalogue catalogue;
  ClusterView view;
  SecurityStore security;
  MetadataFold metadata(*store, catalogue, view, security);
  VARVE_RETURN_IF_ERROR(metadata.Load(consistent_from));
  for (const Entry& entry : entries)
    VARVE_RETURN_IF_ERROR(metadata.Apply(entry, consistent_from).status());
  Brokers brokers;
  brokers.records = metadata.brokers();
  for (auto& [node, record] : brokers.records) {
    if (is_lost(node))
      record.duty = BrokerDuty::kLeaving;
    else if (record.duty != BrokerDuty::kLeft)
      brokers.live.insert(node);
  }
  std::string text;
  size_t intact = 0;
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX)) {
    for (size_t i = 0; i < topic->partitions.size(); ++i) {
      const LostReplicas lost = FindLostReplicas(topic->partitions[i], brokers);
      intact += lost.majority ? 0 : 1;
      if (lost.majority)
        text += StrCat("partition ", topic->name, "/", i, ": ", LossText(lost), "\n");
    }
  }
  return StrCat(text, intact, " other partitions keep a majority and lose nothing\n");
}

bool IsBookkeeping(const Entry& entry) {
  const auto is_bookkeeping = [](const KeyedChange& change) {
    const absl::StatusOr<EntityKey> key = DecodeEntityKey(change.key);
    return key.ok() && (key->type == EntityType::kCluster || key->type == EntityType::kBroker ||
                        key->type == EntityType::kObjectStore || *key == LostBrokersKey());
  };
  const auto changes = DecodeKeyedEntry(entry);
  return changes.ok() && std::all_of(changes->begin(), changes->end(), is_bookkeeping);
}

absl::StatusOr<std::string> EncodeLostBrokers(const std::set<NodeId>& lost,
                                              uint64_t recovery_number, WallTime time) {
  std::string value = StrCat(recovery_number);
  for (const NodeId node : lost) value += StrCat(",", node);
  return EncodeKeyedBatch({{EncodeEntityKey(LostBrokersKey()), value}}, time);
}

bool IsDeclaredLost(const BrokerSettings& settings, uint64_t recovery_number, NodeId node) {
  const std::string value = settings.Find(NodeId{}, kLostBrokersSetting).value_or("") + ",";
  if (!value.starts_with(StrCat(recovery_number, ","))) return true;
  return value.find(StrCat(",", node, ",")) != std::string::npos;
}

}  // namespace varve::server
