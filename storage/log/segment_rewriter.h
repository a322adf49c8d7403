// What a pass of compaction makes of the entries of a log. docs/internals/compaction.md. Pure.
#ifndef VARVE_STORAGE_LOG_SEGMENT_REWRITER_H_
#define VARVE_STORAGE_LOG_SEGMENT_REWRITER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/log/entry.h"
#include "common/log/transaction_state.h"
#include "storage/log/key_map.h"

namespace varve::storage {

// The part of a log that a pass looks at for the first time.
class KeyScan {
 public:
  // `transactions` outlives it.
  KeyScan(Index after, size_t most_keys, const TransactionVerdicts& transactions)
      : most_keys_(most_keys), transactions_(transactions), through_(after) {}

  // The next entry. False when the part ends before it: there are keys enough, or it is not decided
  // whether its records count. DATA_LOSS for a batch that cannot be read.
  absl::StatusOr<bool> Take(const Entry& entry);

  [[nodiscard]] const KeyMap& newest() const { return newest_; }
  // The map knows all entries up to here, and no other.
  [[nodiscard]] Index through() const { return through_; }
  // It ended for its size: the next pass goes on.
  [[nodiscard]] bool full() const { return full_; }

 private:
  const size_t most_keys_;
  const TransactionVerdicts& transactions_;
  KeyMap newest_;
  Index through_;
  bool full_ = false;
};

struct RewriteRules {
  const KeyMap* newest;
  const TransactionVerdicts* transactions;
  Index through;            // entries beyond stay as they are
  WallTime now;             // by append times
  WallTime delete_horizon;  // of tombstones that are kept for the first time
};

struct RewriteCounts {
  uint64_t records_removed = 0;
  Index last_tombstone = {};       // the last entry that lost an expired one
  WallTime tombstones_until = {};  // as in CompactionReport
};

// Writes neighbouring segments anew as one. An entry without records gives its indices and offsets
// to the one before, of the same term; the first segment start stays alone.
class SegmentRewriter {
 public:
  explicit SegmentRewriter(const RewriteRules& rules) : rules_(rules) {}

  // The next entry, verified, of the first segment's start on. What is finished goes to `out`.
  absl::Status Take(Entry entry, std::vector<Entry>* out);
  // After the last one.
  void Finish(std::vector<Entry>* out) { Flush(out); }
  // Whether anything differs from what was taken.
  [[nodiscard]] bool changed() const { return changed_; }
  [[nodiscard]] const RewriteCounts& counts() const { return counts_; }

 private:
  // An entry that those behind it may widen.
  struct Pending {
    EntryHeader header;        // widened
    std::optional<Entry> old;  // none: a frame without records
    std::string batch;         // in place of the old one's; empty: as it is
  };
  absl::StatusOr<bool> Thin(const Entry& entry, std::string* batch);
  void Absorb(const EntryHeader& header, std::vector<Entry>* out);
  void Flush(std::vector<Entry>* out);

  const RewriteRules rules_;
  RewriteCounts counts_;
  std::optional<Pending> pending_;
  bool begun_ = false;
  bool changed_ = false;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_SEGMENT_REWRITER_H_
