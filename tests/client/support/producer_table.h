// What brokers do about producers' sequences, as docs/internals/idempotence.md has it: a model,
// small and apart from the broker's own code, for tests of the client.
#ifndef VARVE_TESTS_CLIENT_SUPPORT_PRODUCER_TABLE_H_
#define VARVE_TESTS_CLIENT_SUPPORT_PRODUCER_TABLE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/record/record_batch.h"

namespace varve::testing {

// Of one partition.
class ProducerTable {
 public:
  struct Verdict {
    Reason reason = Reason::OK;       // append it, unless there is an original
    std::optional<int64_t> original;  // its offset
  };

  [[nodiscard]] Verdict Judge(const RecordBatchView& batch) const {
    if (batch.producer_id() == kNoProducerId) return {};
    const auto producer = producers_.find({batch.producer_id(), batch.producer_epoch()});
    const int32_t first = batch.base_sequence();
    if (producer == producers_.end()) {
      return {first == 0 ? Reason::OK : Reason::PRODUCER_STATE_LOST, std::nullopt};
    }
    const std::deque<Remembered>& batches = producer->second;
    for (const Remembered& each : batches) {
      if (each.first == first && each.records == batch.record_count()) {
        return {Reason::OK, each.offset};
      }
    }
    const int32_t next = Plus(batches.back().first, batches.back().records);
    if (first == next) return {};
    const bool behind = static_cast<uint32_t>(Plus(first, -next)) >= uint32_t{1} << 30;
    return {behind ? Reason::DUPLICATE_SEQUENCE : Reason::OUT_OF_ORDER_SEQUENCE, std::nullopt};
  }

  void Appended(const RecordBatchView& batch, int64_t offset) {
    if (batch.producer_id() == kNoProducerId) return;
    std::deque<Remembered>& batches = producers_[{batch.producer_id(), batch.producer_epoch()}];
    batches.push_back({batch.base_sequence(), batch.record_count(), offset});
    if (batches.size() > 5) batches.pop_front();
  }

  void Forget() { producers_.clear(); }

  struct Remembered {
    int32_t first = 0;
    int32_t records = 0;
    int64_t offset = 0;
  };
  [[nodiscard]] std::deque<Remembered> Find(int64_t producer) const {
    const auto at = producers_.find({producer, 0});
    return at == producers_.end() ? std::deque<Remembered>() : at->second;
  }

 private:
  static int32_t Plus(int32_t sequence, int32_t records) {
    return static_cast<int32_t>((static_cast<uint32_t>(sequence) + static_cast<uint32_t>(records)) &
                                0x7fffffff);
  }
  // By producer id and epoch: transactions number theirs from 0.
  std::map<std::pair<int64_t, int32_t>, std::deque<Remembered>> producers_;
};

// One partition on one produce stream: a batch that lacks the one before it is not at fault when
// that has just failed.
class StreamOrder {
 public:
  [[nodiscard]] Reason Explain(Reason reason) const {
    const bool gap =
        reason == Reason::OUT_OF_ORDER_SEQUENCE || reason == Reason::PRODUCER_STATE_LOST;
    return failed_ && gap ? Reason::PRECEDING_BATCH_FAILED : reason;
  }
  void Answered(bool ok) { failed_ = !ok; }

 private:
  bool failed_ = false;
};

}  // namespace varve::testing

#endif  // VARVE_TESTS_CLIENT_SUPPORT_PRODUCER_TABLE_H_
