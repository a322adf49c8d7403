// The journal's mark: which journal file is the newest, said outside of it.
// docs/internals/formats.md, "Journal mark".
#ifndef VARVE_STORAGE_FORMAT_JOURNAL_MARK_H_
#define VARVE_STORAGE_FORMAT_JOURNAL_MARK_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/limits.h"
#include "storage/journal.h"

namespace varve::storage {

inline constexpr std::string_view kJournalMarkName = "newest";
// Two slots, written in turn: a torn write leaves the one before.
inline constexpr size_t kJournalMarkBytes = 2 * limits::kBlockBytes;

struct JournalMark {
  JournalFileRef newest;
  uint64_t bytes = 0;  // length of that file
  CommitSequence
      durable;  // the last commit with frames known to be durable; 0 when nothing is said
  bool operator==(const JournalMark&) const = default;
};

// One slot of kBlockBytes, and where it belongs.
std::string EncodeJournalMark(const JournalMark& mark);
uint64_t JournalMarkPosition(Generation generation);
// What a slot says of durable commits: a sector of its own, written again whenever the journal
// falls idle, so that a torn write spares the rest. To stand kDurableMarkAt behind the slot's
// position.
inline constexpr size_t kDurableMarkAt = 512;
std::string EncodeDurableMark(Generation generation, CommitSequence durable);

// The newer of the slots that validate; nullopt when none does. Hostile input is fine.
std::optional<JournalMark> DecodeJournalMark(std::string_view file);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_FORMAT_JOURNAL_MARK_H_
