// PartitionWindow: the batches of one partition that were sent and have no final answer yet.
#ifndef VARVE_CLIENT_PRODUCER_PARTITION_WINDOW_H_
#define VARVE_CLIENT_PRODUCER_PARTITION_WINDOW_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "client/producer/partition_queue.h"
#include "common/env/clock.h"
#include "common/record/record_batch.h"
#include "varve/status.h"

namespace varve::client {

// Names one life of a producer. Brokers know its records by their sequences.
struct ProducerPair {
  int64_t id = kNoProducerId;
  int16_t epoch = kNoProducerEpoch;
  bool operator==(const ProducerPair&) const = default;
};

// Says which batch goes out next, under which sequence, and what a failure means for the batches
// behind it (docs/internals/idempotence.md, "What the client does"). Pure: time comes in, endings
// go out. All attempts that are under way at a time must be on one connection, which keeps their
// order.
//
// Batches are sent in order. When one fails, nothing is sent until the others under way have been
// answered; then what is left goes out again, in order and unchanged. A batch that is given up
// leaves a gap, and no broker lets a later one jump it: once the gap has come to the front, what
// follows gets new numbers, unless it may be in the log already.
class PartitionWindow {
 public:
  struct Options {
    bool numbered = true;  // idempotent; without, `most` must be 1 to keep the order
    size_t most = 5;       // from the oldest batch to the newest
    bool retry_unknown = true;
  };
  // A batch that is done with: OK, or why not.
  struct Ending {
    std::unique_ptr<ProducerBatch> batch;
    Status status;
  };
  using Endings = std::vector<Ending>;
  struct Attempt {
    uint64_t number = 0;  // never used twice
    ProducerBatch* batch = nullptr;
  };

  explicit PartitionWindow(const Options& options) : options_(options) {}

  // Before anything else is sent, Adopt must give a pair that differs from pair().
  [[nodiscard]] bool NeedsPair() const { return options_.numbered && !numbering_; }
  [[nodiscard]] const ProducerPair& pair() const { return pair_; }
  void Adopt(const ProducerPair& pair);
  // The pair is used up, as by the end of a transaction. Precondition: empty().
  void Retire() { numbering_ = false; }

  // Whether a batch that was sent before is to be sent again, now.
  [[nodiscard]] bool HasRepeat() const { return NextToSend() < entries_.size(); }
  // Whether a new batch may be added, now.
  [[nodiscard]] bool HasRoom() const;
  // Numbers a new batch, which is not built yet. Does not count unless Add follows.
  void Number(ProducerBatch& batch) const;
  // The batch is built, and sent next.
  void Add(std::unique_ptr<ProducerBatch> batch);
  // Takes the batch that is to go out now: HasRepeat, or Add was called.
  Attempt Send();

  // What the broker says about an attempt; nothing happens if it is not wanted any more.
  // A batch whose refusal blames a record is split, into parts of at most `split_bytes`, until the
  // records that are to blame are alone.
  Endings OnAnswer(uint64_t attempt, const Status& status, size_t split_bytes = SIZE_MAX);
  // The connection is gone, and with it all answers.
  Endings OnLost(const Status& why);
  // Ends the batches whose deadline has come. Answers to them are not wanted any more.
  Endings Expire(MonoTime now);
  // Ends all batches.
  Endings GiveUp(const Status& why);

  // The oldest batch's; nullopt without any.
  [[nodiscard]] std::optional<MonoTime> deadline() const;
  [[nodiscard]] size_t under_way() const { return under_way_; }
  [[nodiscard]] size_t bytes_under_way() const { return bytes_under_way_; }
  [[nodiscard]] bool empty() const { return entries_.empty(); }

 private:
  struct Entry {
    std::unique_ptr<ProducerBatch> batch;
    uint64_t place = 0;  // among all batches of the partition
    int32_t first_sequence = kNoSequence;
    uint64_t attempt = 0;     // under way; 0 when it must be sent
    bool renumbered = false;  // The batch's bytes still have the previous numbers.
  };
  // Between the entries before `at` and those from there on a batch is missing.
  struct Gap {
    size_t at = 0;
    int32_t sequence = 0;      // of the missing one
    bool maybe_there = false;  // in the log, or still to come
  };

  // The index of the entry to send now; that of none when there is none.
  [[nodiscard]] size_t NextToSend() const;
  void Land(Entry& entry);
  // The attempt under way failed. Whether that was the batch's end.
  bool Fail(size_t at, const Status& status, Endings* endings);
  // Replaces a refused batch by smaller ones with the same sequence numbers. False if it has one
  // record, or an earlier attempt may have appended it.
  bool Split(size_t at, const Status& refusal, size_t max_bytes);
  // What its deadline makes of the batch.
  [[nodiscard]] Status Late(const ProducerBatch& batch) const;
  // Removes the entry and reports it. `status` says what is known of its last attempt.
  void End(size_t at, const Status& status, Endings* endings);
  // From now on a batch is missing before that entry.
  void Break(size_t at, bool maybe_there);
  // The status for a batch that may be in the log, with what DescribeProducer needs.
  [[nodiscard]] Status Unknown(const Entry& entry, const Status& status) const;
  // Deals with the gap once it is in front and nothing is under way.
  void Settle(Endings* endings);
  void Renumber(int32_t first);

  const Options options_;
  std::deque<Entry> entries_;
  ProducerPair pair_;
  bool numbering_ = false;  // under pair_
  int32_t next_sequence_ = 0;
  uint64_t next_place_ = 0;
  uint64_t last_attempt_ = 0;
  size_t under_way_ = 0;
  size_t bytes_under_way_ = 0;
  bool failed_ = false;  // an attempt, and others are still under way
  Status refusal_;       // what the broker said last of the oldest batch; OK: nothing bad
  std::optional<Gap> gap_;
  bool pair_is_spent_ = false;  // numbers behind the gap may still reach a broker
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_PARTITION_WINDOW_H_
