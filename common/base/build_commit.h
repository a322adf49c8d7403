// The commit from which a program was built. The library varve_build_commit defines the function.
#ifndef VARVE_COMMON_BASE_BUILD_COMMIT_H_
#define VARVE_COMMON_BASE_BUILD_COMMIT_H_

namespace varve {

// An abbreviated hash, followed by "-modified" if the tree had uncommitted changes; or "unknown".
const char* BuildCommit();

}  // namespace varve

#endif  // VARVE_COMMON_BASE_BUILD_COMMIT_H_
