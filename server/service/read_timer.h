// ReadTimer: measures where the time of a fetch goes, and reports a slow one.
#ifndef VARVE_SERVER_SERVICE_READ_TIMER_H_
#define VARVE_SERVER_SERVICE_READ_TIMER_H_

#include <optional>
#include <string>
#include <string_view>

#include "server/api/slow_requests.h"

namespace varve::server {

// It runs only while the broker works on the fetch, so a long poll is not slow. The time outside
// the reads counts as queueing. Not thread-safe.
class ReadTimer {
 public:
  explicit ReadTimer(MonoTime began = {}) : began_(began) {}

  // `topic` must stay valid until ReportIfSlow.
  void AddRead(std::string_view topic, std::optional<PartitionId> partition, bool archived,
               Nanos duration) {
    (archived ? waits_.object_store : waits_.disk) += duration;
    if (duration < longest_read_) return;
    longest_read_ = duration;
    topic_ = topic;
    partition_ = partition;
  }

  // The event names the partition with the longest read.
  void ReportIfSlow(SlowRequests& slow, const Requester& client, MonoTime now) const {
    if (!slow.IsSlow(now - began_)) return;
    SlowRequest request{"consume", waits_};
    request.waits.queue = (now - began_) - waits_.disk - waits_.object_store;
    if (!topic_.empty())
      request.subject = {EventSubject::Kind::kTopic, std::string(topic_), {}, partition_};
    slow.Report(client, request);
  }

 private:
  MonoTime began_;
  RequestWaits waits_;
  Nanos longest_read_ = 0;
  std::string_view topic_;
  std::optional<PartitionId> partition_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_READ_TIMER_H_
