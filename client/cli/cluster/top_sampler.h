// TopSampler: asks the cluster for the figures of `varve top`, and turns counters into rates.
#ifndef VARVE_CLIENT_CLI_CLUSTER_TOP_SAMPLER_H_
#define VARVE_CLIENT_CLI_CLUSTER_TOP_SAMPLER_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "varve/admin.h"
#include "varve/client.h"
#include "varve/queue_types.h"

namespace varve::cli {

// The lag of so many groups is looked up, first of those with members.
inline constexpr size_t kMaxTopGroups = 200;

// A rate is absent until there are two samples.
struct TopFrame {
  struct Broker {
    BrokerStatus status;
    std::optional<double> records_per_second;  // into the partitions that it leads
  };
  struct Topic {
    uint32_t partitions = 0;
    uint32_t unhealthy = 0;   // partitions without a leader or with a replica out of sync
    uint64_t size_bytes = 0;  // on the leaders
    std::optional<double> records_per_second;
    std::optional<double> bytes_per_second;
  };
  struct Group {
    uint32_t members = 0;
    std::optional<int64_t> lag_records;
    std::optional<double> records_per_second;  // committed
  };
  struct Queue {
    QueueStatistics statistics;
    std::optional<double> published_per_second;
    std::optional<double> acknowledged_per_second;
  };
  int64_t time_ms = 0;
  size_t conditions = 0;
  std::map<uint32_t, Broker> brokers;
  std::map<std::string, Topic> topics;
  std::map<std::string, Group> groups;
  std::map<std::pair<std::string, std::string>, Queue> queues;  // by virtual host and name
  std::vector<std::string> warnings;  // about the parts that could not be read
};

// Not thread-safe.
class TopSampler {
 public:
  explicit TopSampler(const Client& client) : client_(client) {}

  // Fails only if the cluster cannot be described.
  Result<TopFrame> Sample();

 private:
  // Remembers `value` and returns how fast it has grown since the previous sample.
  std::optional<double> Rate(const std::string& counter, int64_t value);
  void AddTopics(const PartitionSurvey& survey, TopFrame& frame);
  void AddGroups(const std::vector<GroupDescription>& groups, TopFrame& frame);
  void AddQueues(const std::vector<QueueDescription>& queues, TopFrame& frame);

  const Client& client_;
  std::map<std::string, int64_t> previous_;
  std::map<std::string, int64_t> current_;
  std::chrono::steady_clock::time_point sampled_;
  double seconds_ = 0;  // between the two samples
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_TOP_SAMPLER_H_
