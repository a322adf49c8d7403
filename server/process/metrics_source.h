// MetricsSource: collects what the page /metrics shows.
#ifndef VARVE_SERVER_PROCESS_METRICS_SOURCE_H_
#define VARVE_SERVER_PROCESS_METRICS_SOURCE_H_

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "server/listeners/http/metrics/delivery_peaks.h"
#include "server/listeners/http/metrics/metrics_page.h"
#include "server/process/admin_pages.h"

namespace varve::server {

// Thread-safe. A thread of the broker that does not answer within half a second holds no scrape up:
// what it said last is shown again, and a shard that did so is counted as stalled.
class MetricsSource {
 public:
  // `view` must outlive the source.
  explicit MetricsSource(AdminView& view) : view_(view), board_(std::make_shared<Board>()) {}
  [[nodiscard]] MetricsInput Collect();
  // Where the answers go. It expires when the source is gone and no answer is outstanding.
  [[nodiscard]] std::weak_ptr<const void> board() const { return board_; }

 private:
  // What the broker's own threads write; they may come late, so that they hold it, too.
  struct Board {
    std::mutex mutex;
    std::condition_variable changed;
    uint64_t round = 0;
    struct Shard {
      uint64_t round = 0;
      PartitionCensus census;
      double cpu_seconds = 0;
    };
    std::vector<Shard> shards;
    uint64_t links_round = 0;
    raft::PeerHubStats links;
    std::vector<raft::PeerState> peers;
    struct Coordinator {
      uint64_t round = 0;
      std::vector<GroupSight> groups;
    };
    std::map<uint32_t, Coordinator> coordinators;
  };
  [[nodiscard]] MetricsInput::BrokerPart CollectBroker(Broker& broker) const;
  // Returns how many coordinators will answer.
  size_t Ask(Broker& broker, uint64_t round) const;
  void AskThreads(Broker& broker, MetricsInput::BrokerPart* part) const;

  AdminView& view_;
  const std::shared_ptr<Board> board_;
  DeliveryPeaks delivery_peaks_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_METRICS_SOURCE_H_
