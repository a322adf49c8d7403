// The counters of topics, groups, transactions and rebalancing. BrokerMetrics holds them.
#ifndef VARVE_SERVER_API_ACTIVITY_METRICS_H_
#define VARVE_SERVER_API_ACTIVITY_METRICS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

#include "common/env/metric_cells.h"

namespace varve::server {

// Counts of one topic. Records in are those acknowledged.
struct TopicMetrics {
  Counter records_in, bytes_in, batches_in, records_out, bytes_out;
  Counter batches_repeated;  // acknowledged again: an earlier attempt had appended them
  Counter append_conflicts;
};

// Topics that have cells of their own at a time; the others share those of "_other".
inline constexpr size_t kMaxTopicSeries = 1000;

// Counts of one consumer group, of what was decided here and is durable.
struct GroupMetrics {
  Counter rebalances, commits, members_expired;
  Counter records_lost, dead_letters;
};
inline constexpr size_t kMaxGroupSeries = 1000;

// Counts of one share group, on the partitions that this broker leads.
struct ShareMetrics {
  Counter accepted, released, rejected, renewed, lock_timeouts, dropped;  // records
  Counter dead_letters, deleted;                                          // records
  Counter window_full;                                                    // fetches
  Counter state_full;  // times that a window was slowed down at its group's bound
};

// Transactions that this broker decided, when that is durable.
struct TransactionMetrics {
  Counter committed;
  std::array<Counter, 4> aborted;  // by the numbers of TransactionDecider
};

// Moves of replicas between brokers. The gauges are 0 unless this broker is the controller.
struct RebalanceMetrics {
  std::atomic<int64_t> planned_moves{0}, active_moves{0};
  Counter started_moves;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_ACTIVITY_METRICS_H_
