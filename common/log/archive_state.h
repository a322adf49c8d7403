// The section of the derived state that keeps the newest ArchiveList of a log.
#ifndef VARVE_COMMON_LOG_ARCHIVE_STATE_H_
#define VARVE_COMMON_LOG_ARCHIVE_STATE_H_

#include <optional>
#include <string_view>

#include "common/log/archive_list.h"
#include "common/log/derived_state.h"

namespace varve {

struct ArchiveState {
  Index stated_at;  // the entry that carried the list; trims may have shortened it since
  ArchiveList list;
};

// None if the log has nothing in the object store.
std::optional<ArchiveState> FindArchive(const StateItems& items);
// A few bytes that differ whenever the result of FindArchive does. Valid until the items change.
std::string_view ArchiveVersion(const StateItems& items);

// An archive entry replaces the list, and a trim shortens it.
class ArchiveFold final : public StateFold {
 public:
  [[nodiscard]] StateSection section() const override { return StateSection::kArchive; }
  absl::Status Apply(const Entry& entry, StateItems* items) const override;
};

}  // namespace varve

#endif  // VARVE_COMMON_LOG_ARCHIVE_STATE_H_
