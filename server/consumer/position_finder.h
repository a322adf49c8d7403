// PositionFinder: finds where a HostedConsumer starts to read a partition.
#ifndef VARVE_SERVER_CONSUMER_POSITION_FINDER_H_
#define VARVE_SERVER_CONSUMER_POSITION_FINDER_H_

#include <map>
#include <optional>
#include <vector>

#include "server/consumer/consumer_context.h"

namespace varve::server {

// It asks the coordinator for the committed offset, and the partition's leader if there is none.
// It forgets a partition that is revoked.
class PositionFinder {
 public:
  class Events {
   public:
    virtual ~Events() = default;
    // `gap` is what Reset was given, or OK.
    virtual void OnPosition(const HeldRef& partition, LogPosition position,
                            const absl::Status& gap) = 0;
    // Answers Seek. An offset may lie outside the log.
    virtual void OnSought(const HeldRef& partition, LogPosition position, bool in_log) = 0;
    virtual void OnReadFailed(const absl::Status& why) = 0;
  };

  PositionFinder(ConsumerContext& context, Events& events);

  // A position that depends on the time of the search also becomes the partition's processed
  // position, so that the next member does not start later.
  void Find(const std::vector<HeldRef>& partitions);
  void Seek(const HeldRef& partition, const v1::Position& to);
  // Finds where to continue after the leader has refused `offset` with `gap`.
  void Reset(const HeldRef& partition, int64_t offset, const absl::Status& gap);

 private:
  struct Search {
    HeldRef partition;
    bool at_leader = false;  // The coordinator has no offset, or that offset has been refused.
    bool in_flight = false;
    std::optional<int64_t> time_ms = {};  // Start at the first record from this time on.
    std::optional<v1::Position> seek = {};
    int64_t refused = -1;
    absl::Status gap = {};
    CallRetries retries{Repeat::kReadOnly};
  };
  using Numbers = std::vector<uint64_t>;  // keys of searches_

  void Schedule();
  void AskCoordinator(Numbers numbers);
  void DescribeGroup(Numbers numbers, v1::FetchOffsetsReply offsets);
  void TakeOffsets(const Numbers& numbers, const v1::FetchOffsetsReply& offsets,
                   const v1::DescribeGroupReply& group);
  void AskLeader(NodeId leader, Numbers numbers);
  void TakeBounds(Search& search, const v1::ListOffsetsReply& reply, int first);
  void Finish(Search& search, LogPosition position);
  void Retry(Search& search, const absl::Status& why);
  void RetryAll(const Numbers& numbers, const absl::Status& why);

  ConsumerContext& context_;
  Events& events_;
  std::map<uint64_t, Search> searches_;  // by HeldPartition::number; one in flight is never erased
  ConsumerAlarm alarm_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_POSITION_FINDER_H_
