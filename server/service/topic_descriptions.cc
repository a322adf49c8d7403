#include "server/service/topic_descriptions.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/base/limits.h"
#include "server/cluster/topic_settings.h"
#include "server/service/gathering.h"

namespace varve::server {
namespace {

// Returns what a replica here knows. Of other partitions, this broker knows only the leader.
v1::Partition DescribePartition(const TopicEntry& topic, uint32_t number,
                                const Partition* partition, const ClusterView& view) {
  const PartitionPlacement& placement = topic.partitions[number];
  v1::Partition out;
  out.set_partition(number);
  out.set_group_id(placement.group.value());
  for (const ReplicaId& replica : placement.goal()) out.add_replica_nodes(replica.node.value());
  if (partition != nullptr && !partition->out_of_service()) {
    out.set_leader_node(partition->leader().value());
    out.set_leader_epoch(static_cast<uint32_t>(partition->leader_epoch().value()));
    const LogBounds bounds = partition->bounds();
    out.set_log_start(bounds.log_start.value());
    out.set_high_watermark(bounds.high_watermark.value());
    out.set_size_bytes(partition->size_bytes());
  } else if (const auto leader = view.LeaderOf(placement.group)) {
    out.set_leader_node(leader->node.value());
    out.set_leader_epoch(static_cast<uint32_t>(leader->term.value()));
  }
  return out;
}

}  // namespace

v1::Topic SummarizeTopic(const TopicEntry& topic) {
  const TopicConfig& config = topic.config;
  v1::Topic out;
  out.set_name(topic.name);
  out.set_id(std::string(topic.id.view()));
  out.set_replication_factor(topic.replication_factor);
  out.mutable_config()->set_max_batch_bytes(config.max_batch_bytes == 0 ? limits::kDefaultBatchBytes
                                                                        : config.max_batch_bytes);
  out.mutable_config()->set_segment_bytes(config.segment_bytes == 0 ? limits::kDefaultSegmentBytes
                                                                    : config.segment_bytes);
  out.set_created_ms(topic.created.value());
  out.set_partition_count(static_cast<uint32_t>(topic.partitions.size()));
  for (const uint32_t count : topic.earlier_partition_counts)
    out.add_earlier_partition_counts(count);
  return out;
}

void DescribeTopic(const LocalServiceParts& parts, const TopicRef& topic,
                   absl::AnyInvocable<void(v1::Topic)> done) {
  auto gathering = std::make_shared<Gathering<v1::Partition>>(
      topic->partitions.size(),
      [topic, done = std::move(done)](std::vector<v1::Partition> partitions) mutable {
        v1::Topic out = SummarizeTopic(*topic);
        const bool led = std::ranges::count(partitions, 0u, &v1::Partition::leader_node) == 0;
        out.set_state(led ? "ready" : "creating");
        for (v1::Partition& partition : partitions) *out.add_partitions() = std::move(partition);
        WriteSettings(DescribeTopicConfig(topic->config), out.mutable_settings());
        done(std::move(out));
      });
  for (uint32_t i = 0; i < topic->partitions.size(); ++i)
    parts.host.With(topic->partitions[i].group,
                    [&view = parts.view, gathering, topic, i](Partition* partition) {
                      gathering->Set(i, DescribePartition(*topic, i, partition, view));
                    });
}

void WriteSettings(const std::vector<TopicSetting>& settings, SettingMessages* out) {
  for (const TopicSetting& setting : settings) {
    v1::TopicSetting* added = out->Add();
    added->set_name(setting.name);
    added->set_value(setting.value);
    added->set_is_default(setting.is_default);
    added->set_from_cluster(setting.from_cluster);
  }
}

}  // namespace varve::server
