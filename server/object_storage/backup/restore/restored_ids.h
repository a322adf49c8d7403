// What only a restore adds to the rules of server/cluster/new_history.h: claims of terms in the
// store, and new ids of Raft groups. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_IDS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_IDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

// The terms [first, end) that a restore has reserved in a store.
struct TermClaim {
  uint64_t first = 0;
  uint64_t end = 0;
  uint64_t clock = 0;  // the restore's time, in terms; 0 if the clock was plainly wrong
  DirectoryId owner;
  bool operator==(const TermClaim&) const = default;
};
inline constexpr std::string_view kTermClaimsPrefix = "restores/";
std::string TermClaimKey(const TermClaim& claim);
std::optional<TermClaim> ParseTermClaimKey(std::string_view key);

struct RestoredTerm {
  Term term;
  // The logs must not serve sooner. The clock then stays ahead of their first elections, and so
  // does the term of the next restore.
  Nanos wait = 0;
};
// The term in which restored logs continue, if `used` is the highest one that is known. It follows
// `top`, the claim with the highest end, whatever the clock says.
RestoredTerm ChooseRestoredTerm(Term used, const TermClaim& top, WallTime now);

// `next` is the next group id at the restore point. A restore that is resumed gets the same result,
// which stays below 2^53.
GroupId FirstRestoredGroupId(GroupId next, const DirectoryId& directory);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_IDS_H_
