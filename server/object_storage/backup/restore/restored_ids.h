// The identities that a restored cluster hands out. They must differ from those of the lost cluster
// and of every other restore, about which the store may know nothing. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_IDS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_IDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

struct RestoredTerm {
  Term term;
  // The logs must not serve sooner. The clock then stays ahead of their first elections, and so
  // does the term of the next restore.
  Nanos wait = 0;
};
// The term in which restored logs continue, if `used` is the highest one that is known. Kafka
// clients ignore a leader epoch that falls, and it has only 31 bits, so it follows the clock: two
// terms for each second.
RestoredTerm ChooseRestoredTerm(Term used, WallTime now);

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
uint64_t ClockInTerms(WallTime now);
// The same as above, if `top` is the claim with the highest end. The result follows that claim
// whatever the clock says.
RestoredTerm ChooseRestoredTerm(Term used, const TermClaim& top, WallTime now);

// These derive from the random id of the directory that is being restored, so a restore that is
// resumed gets the same. The results stay below 2^53, which JSON readers represent exactly.
int64_t FirstRestoredProducerId(const DirectoryId& directory);
// `next` is the next group id at the restore point.
GroupId FirstRestoredGroupId(GroupId next, const DirectoryId& directory);
// The offsets that restored logs leave unused: more than a lost history can have reached, and so
// many that two restores hardly ever assign the same one. `salt` tells the restores of topics
// apart.
int64_t ChooseOffsetGap(const DirectoryId& directory, uint64_t salt);
// Terms to skip under a clock that is plainly wrong, and may show the same time after each boot.
uint64_t RandomTermsToSkip(const DirectoryId& directory);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_IDS_H_
