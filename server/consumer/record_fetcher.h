// RecordFetcher: reads the partitions of a HostedConsumer from their leaders.
#ifndef VARVE_SERVER_CONSUMER_RECORD_FETCHER_H_
#define VARVE_SERVER_CONSUMER_RECORD_FETCHER_H_

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/consumer/consumer_context.h"
#include "server/consumer/fetched_records.h"
#include "server/consumer/reply_window.h"

namespace varve::server {

// The next part of a partition's log. It has records, a gap, or neither if the log has only entries
// that the reader does not see.
struct FetchedPart {
  HeldRef partition;
  std::string records = {};  // serialised as fields of a ConsumeGroupReply
  ReplySize size = {};
  int64_t high_watermark = 0;
  absl::Status gap = {};
  LogPosition next = {};
};

// Each leader has either one Fetch in flight, or the records of one Fetch buffered. Those count
// against the client's share of the memory for replies. A partition's position moves only in Take,
// so buffered records can be dropped at any time. It forgets a partition that is revoked.
class RecordFetcher {
 public:
  class Events {
   public:
    virtual ~Events() = default;
    [[nodiscard]] virtual bool WantsRecords() const = 0;
    // Take may have something new.
    virtual void OnFetched() = 0;
    // The fetcher has forgotten the partition, because its log does not have `offset`.
    virtual void OnOffsetGone(const HeldRef& partition, int64_t offset,
                              const absl::Status& why) = 0;
    virtual void OnReadFailed(const absl::Status& why) = 0;
  };

  RecordFetcher(ConsumerContext& context, Events& events);

  // Reads from `position` on. Unless `gap` is OK, the partition's first part reports it.
  void Add(const HeldRef& partition, LogPosition position, const absl::Status& gap);
  // The partitions take turns. A part has at least one record, if it has any.
  std::optional<FetchedPart> Take(ReplySize limit);
  // Sends the fetches that had to wait for Events::WantsRecords.
  void Resume();
  // Call it regularly, and when partitions have been paused or resumed. It follows leader changes,
  // and frees buffers that are not taken.
  void Tick();

 private:
  struct Cursor {
    HeldRef partition;
    LogPosition next;
    uint64_t fetch = 0;  // the one in flight, or 0
    NodeId asked = {};
    bool buffered = false;
    CallRetries retries{Repeat::kReadOnly};
  };
  // The records of one fetch, for as long as a chunk refers to them.
  struct Buffer {
    MemoryPermit memory;
    size_t bytes = 0;
    MonoTime filled;
    NodeId leader;
    std::shared_ptr<const std::string> reply;
  };
  struct Chunk {
    HeldRef partition;
    FetchedRecords::Result result;
    absl::Status gap = {};
    std::shared_ptr<Buffer> buffer = {};
    size_t taken = 0;
  };
  struct Leader {
    bool in_flight = false;
    std::weak_ptr<Buffer> buffer;
    MemoryPermit memory;       // for the fetch in flight
    size_t fetch_bytes = 0;    // It grows while the client keeps up with a backlog.
    size_t needed_bytes = 0;   // of a record for which there was no memory
    uint64_t last_served = 0;  // The next fetch begins after this partition.
    MonoTime not_before;
  };
  using Numbers = std::vector<uint64_t>;  // keys of cursors_

  void Schedule();
  [[nodiscard]] bool IsDue(MonoTime when);
  void Fetch(NodeId node, Numbers numbers);
  void OnFetch(NodeId node, uint64_t fetch, const Numbers& numbers,
               absl::StatusOr<FetchedRecords> reply);
  // Null if there is no memory for the reply.
  std::shared_ptr<Buffer> NewBuffer(NodeId node, const FetchedRecords& reply);
  void TakeResult(Cursor& cursor, FetchedRecords::Result result,
                  const std::shared_ptr<Buffer>& buffer);
  void TakeError(Cursor& cursor, const absl::Status& error, int64_t next_offset);
  void AddGap(Cursor& cursor, LogPosition next, const absl::Status& gap);
  void Retry(Cursor& cursor, const absl::Status& why);
  void Unbuffer(const Chunk& chunk);

  ConsumerContext& context_;
  Events& events_;
  std::map<uint64_t, Cursor> cursors_;  // by HeldPartition::number
  std::map<NodeId, Leader> leaders_;
  std::deque<Chunk> chunks_;  // at most one for each partition
  uint64_t last_fetch_ = 0;
  bool paused_ = false;  // A fetch has waited for Events::WantsRecords.
  ConsumerAlarm alarm_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_RECORD_FETCHER_H_
