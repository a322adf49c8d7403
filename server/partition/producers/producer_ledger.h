// ProducerLedger: what the leader of a partition decides about batches of idempotent producers.
#ifndef VARVE_SERVER_PARTITION_PRODUCERS_PRODUCER_LEDGER_H_
#define VARVE_SERVER_PARTITION_PRODUCERS_PRODUCER_LEDGER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <variant>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/log/derived_state.h"
#include "common/log/producer_state.h"
#include "raft/core/input.h"

namespace varve::server {

// Two layers: the producers as the log says (`folded`: everything committed that was folded), and
// the batches that this leader has under way, which it forgets when it leads no more. The table of
// decisions is in docs/internals/idempotence.md, "What the leader decides". Pure; not thread-safe.
//
// A proposal is *settled* when the log has it or has refused it. A producer's next batch is only
// proposed then: so no batch enters the log behind a refused one.
class ProducerLedger {
 public:
  struct Append {};
  // An earlier attempt appended it, there and then.
  struct Appended {
    Offset base_offset;
    WallTime append_time;
  };
  // An earlier attempt is under way: what becomes of this proposal answers both.
  struct UnderWay {
    raft::ProposalId original;
  };
  // The producer's batch before this one is not settled: ask again then.
  struct NotYet {};
  using Verdict = std::variant<Append, Appended, UnderWay, NotYet, absl::Status>;

  // `folded` must outlive the ledger.
  explicit ProducerLedger(const StateItems& folded) : folded_(folded) {}

  // Errors as docs/internals/idempotence.md says. With `any_first_sequence` an unknown producer
  // need not begin at sequence 0, and one that last wrote before `restored` may skip ahead.
  // `lost_until` is the LossHorizon if the batch may be older than that, and 0 otherwise.
  // With `sequence_may_skip` any later sequence is the next one, and sequences do not wrap.
  [[nodiscard]] Verdict Judge(const ProducedBatch& batch, bool any_first_sequence = false,
                              WallTime restored = {}, WallTime lost_until = {},
                              bool sequence_may_skip = false) const;
  // The epoch of the producer's open transaction, after everything in flight.
  [[nodiscard]] std::optional<int16_t> OpenEpoch(int64_t producer) const;
  // Whether neither the log nor a batch in flight knows the producer.
  [[nodiscard]] bool IsNew(int64_t producer) const;

  // The batch was proposed after Judge said Append.
  void Proposed(raft::ProposalId id, const ProducedBatch& batch);
  // It is in the log.
  void Accepted(raft::ProposalId id, Index index, Offset base_offset, WallTime append_time);
  // It is committed. It stays until it is folded.
  void Committed(raft::ProposalId id);
  // It never entered the log.
  void Refused(raft::ProposalId id);
  // The folded state has all entries up to `index`.
  void Folded(Index index);
  // Leadership ended: what is under way is the log's matter.
  void Clear();

  // Whether a batch of the producer is neither committed nor refused.
  [[nodiscard]] bool HasOpen(int64_t producer) const;
  // Proposals that are not settled.
  [[nodiscard]] size_t unsettled() const { return unsettled_; }
  // Whether batches or markers of transactions are under way.
  [[nodiscard]] bool has_transactional() const;
  // The digest of the derived state behind everything under way; nothing may be unsettled, nor
  // transactional.
  [[nodiscard]] StateDigest DigestAhead() const;

 private:
  struct Item {
    raft::ProposalId id;
    ProducedBatch batch;
    std::optional<Index> index;  // settled
    Offset base_offset;
    WallTime append_time;
    bool committed = false;
  };
  // Of one producer, in order of their sequences; never empty.
  using Items = std::deque<Item>;
  // A producer after its batches and markers in flight.
  struct Standing {
    int16_t epoch = kNoProducerEpoch;  // of an unknown producer
    int32_t last_sequence = kNoSequence;
    uint64_t decision = 0;
    std::optional<int16_t> open_epoch;
    Offset open_from;  // first offset of the open transaction, as far as it is known
  };
  [[nodiscard]] Standing StandingOf(int64_t producer, const std::optional<ProducerState>& state,
                                    const Items* items) const;
  [[nodiscard]] const Items* ItemsOf(int64_t producer) const;
  [[nodiscard]] static absl::Status CheckTransaction(const ProducedBatch& batch,
                                                     const Standing& standing);
  [[nodiscard]] static Verdict JudgeDuplicate(const ProducedBatch& batch, const Standing& standing,
                                              const Appended& original);
  [[nodiscard]] static Verdict JudgeNewcomer(const ProducedBatch& batch, bool any_first_sequence);
  [[nodiscard]] static const Item* FindEqual(const Items& items, const ProducedBatch& batch);
  [[nodiscard]] static Verdict JudgeNext(const Items* items);
  [[nodiscard]] Verdict JudgeMarker(const ProducedBatch& marker) const;
  // Calls `use` with the proposal, if it is one of a producer.
  template <class Use>
  void With(raft::ProposalId id, Use use);

  const StateItems& folded_;
  std::map<int64_t, Items> under_way_;  // by producer
  // Of the items that are not committed.
  std::map<raft::ProposalId, int64_t> producers_;
  std::map<Index, int64_t> in_log_;  // settled and not folded, with their producers
  size_t unsettled_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PRODUCERS_PRODUCER_LEDGER_H_
