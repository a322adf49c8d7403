// varved recover: what may be lost, and the decision to go on without it.
#ifndef VARVE_STORAGE_TOOLS_RECOVER_COMMAND_H_
#define VARVE_STORAGE_TOOLS_RECOVER_COMMAND_H_

#include <functional>
#include <iosfwd>
#include <set>
#include <span>
#include <string>

#include "common/env/file_system.h"
#include "common/log/entry.h"

namespace varve::storage {

// The storage layer cannot read the records of the metadata log, so the server does.
struct MetadataReader {
  // Says what the partitions lose with some brokers.
  std::function<absl::StatusOr<std::string>(std::span<const Entry> log, Index consistent_from,
                                            const std::function<bool(NodeId)>& is_lost)>
      forecast;
  // As for UndoRecovery.
  std::function<bool(const Entry&)> dispensable = [](const Entry&) { return false; };
  // Encodes the list of --lost-brokers for LossReport::declaration.
  std::function<absl::StatusOr<std::string>(const std::set<NodeId>& lost, uint64_t recovery_number,
                                            WallTime)>
      declare_lost = {};
};

// `arguments` without "recover". Prints what may be lost before anything is changed; changes
// nothing without --accept-loss. Returns the exit code (docs/internals/recovery.md).
int RunRecover(FileSystem& files, std::span<const std::string> arguments, std::ostream& out,
               std::ostream& err, const MetadataReader& reader = {});

}  // namespace varve::storage

#endif  // VARVE_STORAGE_TOOLS_RECOVER_COMMAND_H_
