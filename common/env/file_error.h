// The errors of file systems: one mapping from errno for the real and the simulated ones.
#ifndef VARVE_COMMON_ENV_FILE_ERROR_H_
#define VARVE_COMMON_ENV_FILE_ERROR_H_

#include <algorithm>
#include <array>
#include <cerrno>
#include <string_view>

#include "absl/status/status.h"

namespace varve {

// The process or the system is out of descriptors or memory for now.
inline constexpr std::array<int, 4> kShortageErrnos = {EMFILE, ENFILE, ENOMEM, ENOBUFS};
inline bool IsShortageErrno(int error) {
  return std::find(kShortageErrnos.begin(), kShortageErrnos.end(), error) != kShortageErrnos.end();
}

// `open "data/x": No such file or directory (errno 2)`, with the reason or code that
// common/env/file_system.h promises for `error`, an errno. Thread-safe.
absl::Status FileError(std::string_view call, std::string_view path, int error);

}  // namespace varve

#endif  // VARVE_COMMON_ENV_FILE_ERROR_H_
