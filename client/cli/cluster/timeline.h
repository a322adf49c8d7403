// Gathers the events of all brokers into one timeline.
#ifndef VARVE_CLIENT_CLI_CLUSTER_TIMELINE_H_
#define VARVE_CLIENT_CLI_CLUSTER_TIMELINE_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client/cli/core/broker_queries.h"
#include "varve/v1/diagnostics.pb.h"

namespace varve::cli {

// The most that one broker returns.
inline constexpr uint32_t kMaxTimelineEvents = 10'000;

// A part of a broker's history that the timeline lacks.
struct TimelineGap {
  uint32_t node = 0;  // 0: all brokers
  // "unanswered", "started", "restarted", "dropped" or "truncated"
  std::string code;
  int64_t until_ms = 0;  // 0: until now
  std::string message;
};

struct Timeline {
  std::vector<v1::ClusterEvent> events;  // oldest first
  std::vector<TimelineGap> gaps;
  std::vector<uint32_t> returned;  // the brokers that answer again, after a gap of an earlier read
};

// Keeps a cursor for each broker, so that no event is returned twice. `client` and `global` must
// outlive it. Not thread-safe.
class TimelineReader {
 public:
  TimelineReader(const Client& client, const GlobalOptions& global, v1::ListEventsRequest filter)
      : client_(client), global_(global), filter_(std::move(filter)) {}

  // Asks all brokers at once, and waits for them. The filter's max_events applies to each broker.
  // It fails if no broker answers.
  Result<Timeline> Read();
  // After Read, returns what has happened since. It waits at most `wait`, and a later call returns
  // the events of a slower broker. A broker's failure is reported once. It fails only if all
  // brokers refuse the user.
  Result<Timeline> ReadMore(std::chrono::milliseconds wait);

 private:
  struct Source {
    QueriedBroker broker;
    std::string cursor;
    PendingQuery pending;
    Status status;         // of the latest call
    std::string reported;  // the code of the gap that lasts; empty: none
  };

  void SetBrokers(const std::vector<QueriedBroker>& brokers);
  void RefreshBrokers();
  void AskIdleBrokers();
  void TakeAnswer(Source& source, Timeline* timeline) const;
  // The refusal of the user or the filter, if there is one and no broker answers.
  [[nodiscard]] Status Refusal() const;

  const Client& client_;
  const GlobalOptions& global_;
  v1::ListEventsRequest filter_;
  std::string cluster_id_;
  std::map<uint32_t, Source> sources_;
  std::map<uint32_t, std::string> cursors_of_unlisted_;
  PendingQuery broker_list_;
};

// Keeps the newest `limit` events, and the gaps that lie among them.
void LimitTimeline(size_t limit, Timeline* timeline);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_TIMELINE_H_
