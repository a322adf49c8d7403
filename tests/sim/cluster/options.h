// What one simulated run of a cluster is made of, all of it drawn from its seed.
#ifndef VARVE_TESTS_SIM_CLUSTER_OPTIONS_H_
#define VARVE_TESTS_SIM_CLUSTER_OPTIONS_H_

#include <array>
#include <cstdint>
#include <vector>

#include "common/env/clock.h"
#include "tests/sim/cluster/fault_kind.h"
#include "tests/sim/cluster/step.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::clustersim {

struct ClusterOptions {
  uint64_t seed = 1;
  uint32_t brokers = 3;
  uint32_t topics = 2;  // at the beginning
  uint32_t partitions = 2;
  uint32_t replicas = 3;
  uint64_t segment_bytes = 64 << 10;
  // Faults begin for so long; then the cluster heals and is judged.
  Nanos storm = 20 * kSecond;
  Nanos fault_gap = kSecond;  // on average, from one fault's beginning to the next
  std::array<uint32_t, kFaultKinds> weights{};
  uint32_t writers = 3;
  uint32_t idempotent_writers = 0;
  uint32_t competing_writers = 0;      // of conditional appends; they require topics that stay
  bool key_conditions = false;         // of the competing writers
  bool key_index = false;              // KeyClients use a topic of their own
  uint32_t transactional_writers = 0;  // with a topic of their own
  uint32_t group_members = 0;          // of one group, which reads all other topics
  bool classic_group = false;          // its members use Kafka's classic protocol
  bool share_group = false;            // its members are those of a share group
  uint32_t late_one_in = 0;    // of what transactions send: it arrives once more, seconds later
  bool queues = false;         // each broker has a client that publishes and consumes
  uint32_t fault_stretch = 1;  // faults last up to this many times as long
  uint32_t readers = 2;
  Nanos think = 10 * kMillisecond;      // of each client, on average
  Nanos request_timeout = 3 * kSecond;  // also of transactions
  uint32_t max_batch_records = 8;
  uint32_t max_value_bytes = 200;
  uint32_t topic_change_one_in = 0;  // of the writers' actions; 0: topics stay
  uint32_t trim_one_in = 0;          // of the writers' actions: delete-records
  uint32_t move_one_in = 0;          // of the writers' actions: replicas, leaders and partitions
  bool compacts = false;             // varve's own logs, again and again
  bool fills_disks = false;          // those of a majority, when the faults are over
  bool lasting_fault = false;        // one follows the passing faults
  std::vector<OperatorStep> steps;   // if there are any, they take the place of the faults
  sim::SimNetworkOptions links;
  server::SimNodeOptions node;
};

ClusterOptions DrawOptions(uint64_t seed);
// The same faults; some clients work with transactions, and much of what these send, and of what
// brokers tell each other about them, arrives once more.
ClusterOptions TransactionOptions(uint64_t seed);
// The same faults, and one broker's files are damaged again and again, and disks fail more often;
// in every second run a group reads what is written.
ClusterOptions DamageOptions(uint64_t seed);
// The same faults; writers compete with conditional appends, in odd seeds beside a plain writer.
ClusterOptions ConditionalOptions(uint64_t seed);
// The same with conditions on shared and separate keys, of which the leader remembers few.
ClusterOptions KeyConditionOptions(uint64_t seed);
// The same faults; clients read an indexed topic by key, and repeat ids.
ClusterOptions KeyIndexOptions(uint64_t seed);
// The same faults; a consumer group reads what is written.
ClusterOptions GroupOptions(uint64_t seed);
// The same with a classic Kafka group.
ClusterOptions ClassicGroupOptions(uint64_t seed);
// The same with a share group.
ClusterOptions ShareGroupOptions(uint64_t seed);
// The same faults, some longer than a queue session lasts; clients work with queues.
ClusterOptions QueueOptions(uint64_t seed);
// The same faults, some so long that a broker counts as dead. The controller rebalances, in half of
// the runs over racks, and the operator releases partitions that it has moved.
ClusterOptions RebalanceOptions(uint64_t seed);
// No passing faults, but one that stays while writers, transactions and queue clients must go on.
ClusterOptions LastingOptions(uint64_t seed);
// No passing faults. An operator changes a cluster of one to seven brokers and meets with mishaps.
ClusterOptions OperatorOptions(uint64_t seed);
// Three brokers, eight partitions, 100 operations per second, no faults: what speed is told of.
ClusterOptions SpeedOptions(uint64_t seed);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_OPTIONS_H_
