// The commit from which a program was built. The library varve_build_commit defines the functions.
#ifndef VARVE_COMMON_BASE_BUILD_COMMIT_H_
#define VARVE_COMMON_BASE_BUILD_COMMIT_H_

#include <cstdint>

namespace varve {

// An abbreviated hash, followed by "-modified" if the tree had uncommitted changes; or "unknown".
const char* BuildCommit();
// The time of that commit in seconds since 1970, or 0 if it is unknown.
int64_t BuildCommitSeconds();

}  // namespace varve

#endif  // VARVE_COMMON_BASE_BUILD_COMMIT_H_
