// TopicPartition: names a partition for as long as its topic exists.
#ifndef VARVE_COMMON_BASE_TOPIC_PARTITION_H_
#define VARVE_COMMON_BASE_TOPIC_PARTITION_H_

#include "common/base/types.h"

namespace varve::server {

struct TopicPartition {
  TopicId topic;
  PartitionId partition;
  constexpr auto operator<=>(const TopicPartition&) const = default;
};

}  // namespace varve::server

#endif  // VARVE_COMMON_BASE_TOPIC_PARTITION_H_
