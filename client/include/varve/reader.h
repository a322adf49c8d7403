// Reader: reads partitions that the program names, from where it says.
#ifndef VARVE_READER_H_
#define VARVE_READER_H_

#include <chrono>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
namespace client {
class ReaderCore;
}
inline namespace v0 {

// Where reading begins.
struct StartPosition {
  enum class Kind { kStart, kEnd, kOffset, kTime, kAppendTime };
  Kind kind = Kind::kStart;
  int64_t value = 0;
  uint32_t leader_epoch = 0;  // of an offset

  static StartPosition Start() { return {Kind::kStart, 0}; }  // the oldest record kept
  static StartPosition End() { return {Kind::kEnd, 0}; }      // records to come
  // With the leader epoch that a ReaderPosition or PartitionOffset had beside the offset, records
  // that were read before it and are gone since are noticed: LOG_DIVERGED. 0: not known.
  static StartPosition Offset(int64_t offset, uint32_t leader_epoch = 0) {
    return {Kind::kOffset, offset, leader_epoch};
  }
  // The first record whose timestamp is at or after that time, as for Kafka's clients, or else the
  // end. Later records may have earlier timestamps. UNSUPPORTED_FEATURE from a broker before 0.8.0.
  static StartPosition Time(int64_t timestamp_ms) { return {Kind::kTime, timestamp_ms}; }
  // The first record that the leader appended at or after that time, or else the end.
  static StartPosition AppendTime(int64_t append_time_ms) {
    return {Kind::kAppendTime, append_time_ms};
  }

  [[nodiscard]] bool is_time() const { return kind == Kind::kTime || kind == Kind::kAppendTime; }
};

struct TopicPartition {
  std::string topic;
  uint32_t partition = 0;
  auto operator<=>(const TopicPartition&) const = default;
};

struct Assignment {
  TopicPartition partition;
  StartPosition from;
};

// An offset in one history of a partition, at which a Reader can start and a ConditionalWriter can
// append. The offset alone can match by chance after a disaster recovery, or in a topic that was
// created again.
struct LogPosition {
  int64_t offset = 0;
  uint32_t leader_epoch = 0;  // 0: not checked
  std::string topic_id = {};  // 16 bytes; empty: not checked
  bool operator==(const LogPosition&) const = default;

  // OFFSET:LEADER_EPOCH:TOPIC_ID with the id in hexadecimal, as the command line prints it.
  [[nodiscard]] VARVE_API std::string ToString() const;
  // Accepts that text or an offset alone, also with white space around it. Else INVALID_REQUEST.
  VARVE_API static Result<LogPosition> Parse(std::string_view text);
};

struct ReaderPosition {
  TopicPartition partition;
  int64_t next_offset = -1;     // the record that Poll returns next; -1: not known yet
  int64_t high_watermark = -1;  // as last heard; -1: not known yet
  int64_t log_start = -1;
  uint32_t leader_epoch = 0;  // belongs to next_offset; 0: not known
  std::string topic_id = {};  // empty until a broker has accepted the position

  // What to store, in order to continue later. Until it is known whole, its offset is -1, which no
  // call accepts. Reader::PositionOf waits for that.
  [[nodiscard]] LogPosition position() const {
    return {topic_id.empty() ? -1 : next_offset, leader_epoch, topic_id};
  }
};

struct PartitionPosition {
  TopicPartition partition;
  LogPosition position;
};

namespace header_internals {

template <class Entry>
std::vector<TopicPartition> PartitionsOf(const std::vector<Entry>& entries) {
  std::vector<TopicPartition> partitions;
  partitions.reserve(entries.size());
  for (const Entry& entry : entries) partitions.push_back(entry.partition);
  return partitions;
}

}  // namespace header_internals

// Whether records of open and aborted transactions are left out.
enum class ReadIsolation { kCommitted, kUncommitted };

struct VARVE_API ReaderOptions {
  // What may be received ahead of Poll, for each broker.
  size_t window_bytes = 8 * 1024 * 1024;
  uint32_t window_records = 1'000'000;
  // Poll returns about so much at once.
  size_t poll_bytes = 1024 * 1024;
  ReadIsolation isolation = ReadIsolation::kCommitted;

  [[nodiscard]] Status Validate() const;
};

struct ReaderHooks {
  // Runs for each record just before Poll or the callback gets it, on the same thread. If it
  // throws, the exception is logged and the record is still returned.
  std::function<void(const ReadRecord& record)> on_receive = {};
};

struct ReaderStats {
  uint64_t records = 0;
  uint64_t batch_bytes = 0;
  uint64_t stale_messages = 0;  // dropped: from before a seek or a pause
  uint64_t reconnects = 0;
};

// Reads in order of offset within each partition; resumes at the next offset after a broken
// connection, without gap or duplicate. Verifies every batch's CRC. A program that does not poll
// pauses the reader: the broker sends no more than the window.
//
// Thread-safe; concurrent calls of Poll take turns.
class VARVE_API Reader {
 public:
  static Result<Reader> Create(const Client& client, ReaderOptions options = {});
  static Result<Reader> Create(const Client& client, ReaderOptions options, ReaderHooks hooks);
  Reader(Reader&&) noexcept;
  Reader& operator=(Reader&&) noexcept;
  ~Reader();

  // Replaces what is read.
  Status Assign(std::vector<Assignment> assignments);
  // The same from positions that PositionOf or an append has returned. If a position belongs to
  // another history of its partition, Poll returns UNKNOWN_TOPIC or LOG_DIVERGED and no record.
  Status AssignPositions(const std::vector<PartitionPosition>& positions);
  // Assigns every partition of a topic. Partitions that are added later are read too, from their
  // start, until Assign or StopAtEnd is called.
  Status AssignTopic(std::string_view topic, StartPosition from, std::chrono::milliseconds timeout);
  // Moves one assigned partition; nothing from before the seek is returned after it. Also takes up
  // a partition again that has failed.
  Status Seek(const TopicPartition& partition, StartPosition to);
  // The same with a position, which is checked as with AssignPositions.
  Status SeekToPosition(const TopicPartition& partition, const LogPosition& to);
  // Paused partitions keep their positions, and nothing of them is returned, errors included, until
  // Resume: then reading goes on with the first record that Poll has not returned. A seek does not
  // end a pause, and Assign does. INVALID_REQUEST when one is not assigned; the others are paused,
  // or resumed, all the same. Records that were received ahead are kept for Resume.
  Status Pause(const std::vector<TopicPartition>& partitions);
  Status Resume(const std::vector<TopicPartition>& partitions);
  // The same for the result of positions().
  template <std::same_as<ReaderPosition> Entry>
  Status Pause(const std::vector<Entry>& entries) {
    return Pause(header_internals::PartitionsOf(entries));
  }
  template <std::same_as<ReaderPosition> Entry>
  Status Resume(const std::vector<Entry>& entries) {
    return Resume(header_internals::PartitionsOf(entries));
  }

  // Records as soon as there are some; none when the time is over or the reader is at its
  // stop. A partition that cannot go on (OFFSET_OUT_OF_RANGE, UNKNOWN_TOPIC, DATA_LOSS,
  // CORRUPT_BATCH, ...) is reported once, in its turn, with "topic" and "partition" as details; the
  // others go on. UNAVAILABLE and its like say that nothing came because of the connection, which
  // is being retried.
  // If retention has deleted unread records, the reader logs that, OFFSET_OUT_OF_RANGE has the
  // detail "resume_offset", and the partition goes on from there.
  // UNKNOWN_TOPIC also reports a topic that was deleted and created again; Seek reads the new one.
  // LOG_DIVERGED: records that were read are gone, after a loss of most brokers. Others have their
  // offsets, from "divergent_offset" of the details on, if it is there: Seek to it.
  Result<Records> Poll(std::chrono::milliseconds timeout);
  // For event loops: a file descriptor that is readable while Poll with a timeout of zero has
  // something to do. That Poll may still return no records. Only wait for the descriptor; do not
  // read or close it. It is valid until the reader is destroyed. OVERLOADED if the process has no
  // descriptor left.
  Result<int> ReadyDescriptor();
  // Instead of Poll: `callback` gets what Poll would return, on the client's thread. It may not
  // block. An empty function ends it. If it throws, it gets the same records again a second later.
  using RecordsCallback = std::function<void(Result<Records>)>;
  void SetCallback(RecordsCallback callback);
  template <MoveOnlyCallback<Result<Records>> F>
  void SetCallback(F&& callback) {
    SetCallback(ShareCallback(std::forward<F>(callback)));
  }
  // The most records that one Poll or callback gets; at least 1. By default only poll_bytes limits
  // them.
  Status SetMaxPollRecords(size_t records);

  // Makes the reader stop after everything that was committed before this call. With kCommitted it
  // first waits for the open transactions, each of which ends by its own timeout, and returns those
  // whole too. Of a transaction that begins later, the reader may return a part.
  //
  // If compaction has removed records on the way, the stop moves to the partition's new end, so
  // that no key is missed. A later call reads on to the new end.
  Status StopAtEnd();
  // The same, but DEADLINE_EXCEEDED if a transaction outlasts the timeout; the reader's stop is
  // then unchanged. The records that it waits for may lie behind later transactions, so the call
  // can take twice the timeout.
  Status StopAtEnd(std::chrono::milliseconds timeout);
  // Another name for it.
  Status StopAfterTransactions(std::chrono::milliseconds timeout) { return StopAtEnd(timeout); }
  // Whether every partition has reached its stop. False before StopAtEnd, and
  // while a partition is paused before its stop: Poll then returns nothing when its time is over.
  [[nodiscard]] bool AtStop() const;
  // For a program that stops at an end of its own: the partitions in which Poll has met batches
  // with removed records since the last call. Their keys may have moved beyond that end.
  // Transaction markers and aborted records do not count.
  std::vector<TopicPartition> TakeCompactedPartitions();

  [[nodiscard]] std::vector<ReaderPosition> positions() const;
  // The position after everything that Poll has returned or passed, such as transaction markers.
  // After Assign or Seek, it waits for the broker's first answer, and returns a refusal as Poll
  // does.
  Result<LogPosition> PositionOf(const TopicPartition& partition,
                                 std::chrono::milliseconds timeout);
  [[nodiscard]] ReaderStats stats() const;
  // Ends the streams. Poll returns SHUTTING_DOWN afterwards. Waits only for a callback that is
  // running.
  void Close();

 private:
  explicit Reader(std::shared_ptr<client::ReaderCore> core);
  std::shared_ptr<client::ReaderCore> core_;
};

}  // namespace v0
}  // namespace varve

// The specialisation is partial, so a program can still have its own.
template <std::same_as<varve::TopicPartition> Key>
struct std::hash<Key> {
  size_t operator()(const Key& key) const noexcept {
    return std::hash<std::string>()(key.topic) * 31 + key.partition;
  }
};

#endif  // VARVE_READER_H_
