// Reads a small file of this machine, for code that has no injected file system.
#ifndef VARVE_COMMON_CREDENTIALS_LOCAL_FILE_H_
#define VARVE_COMMON_CREDENTIALS_LOCAL_FILE_H_

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"

namespace varve {

// Returns the bytes of a file or pipe. An error gives only the cause, such as "Permission denied".
// Its code is ResourceExhausted for more than `max_bytes`.
absl::StatusOr<std::string> ReadLocalFile(const std::string& path, size_t max_bytes);

}  // namespace varve

#endif  // VARVE_COMMON_CREDENTIALS_LOCAL_FILE_H_
