// Small files that hold settings and secrets.
#ifndef VARVE_CLIENT_CLI_CORE_LOCAL_FILES_H_
#define VARVE_CLIENT_CLI_CORE_LOCAL_FILES_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "varve/status.h"

namespace varve::cli {

std::string AbsolutePath(const std::string& path);

// "-" is standard input. Fails for more than `max_bytes`.
Result<std::string> ReadSmallFile(const std::string& path, size_t max_bytes);
// Creates and syncs a file with exactly this mode. It never replaces one, and leaves none behind if
// it fails.
Status CreateNewFile(const std::string& path, std::string_view bytes, unsigned mode);
// Creates the directory with mode 0700, and its parents, unless it exists.
Status CreatePrivateDirectory(const std::string& path);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_LOCAL_FILES_H_
