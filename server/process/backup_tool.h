// `varved backup`: the part of `varve backup ... --store` that reads the store.
#ifndef VARVE_SERVER_PROCESS_BACKUP_TOOL_H_
#define VARVE_SERVER_PROCESS_BACKUP_TOOL_H_

#include <ostream>
#include <string>
#include <vector>

#include "server/config/config.h"

namespace varve::server {

// The command line has none of the broker's code, so it runs this in a child process. The arguments
// are list, show or verify; the store's URL; a generation, which may be empty; and the time of a
// point in milliseconds, or 0 for the newest. It only reads the store.
//
// Each line of `out` is a JSON object with one key: any number of "progress", and then "result" or
// "error". Returns the exit code.
int RunBackupTool(const std::vector<std::string>& arguments, const absl::StatusOr<Config>& config,
                  std::ostream& out);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_BACKUP_TOOL_H_
