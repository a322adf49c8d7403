// Imports a definitions file of RabbitMQ (docs/guides/management-api.md#definitions).
#ifndef VARVE_COMMON_DEFINITIONS_DEFINITIONS_IMPORT_H_
#define VARVE_COMMON_DEFINITIONS_DEFINITIONS_IMPORT_H_

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "common/definitions/cluster_calls.h"
#include "common/definitions/entities.h"

namespace varve::definitions {

struct ImportOptions {
  std::string virtual_host = {};  // as ReadDefinitions takes it
  bool dry_run = false;
  // If set, the import finds out which messages and rights it would take away. If there are any,
  // and it is no dry run, it calls this before it changes anything, and ends with its error.
  std::function<absl::Status(const std::vector<Omission>& losses)> confirm = nullptr;
  // Creates deleted users again, and gives revoked tags and permissions back.
  bool regrant = false;
};

struct ImportReport {
  struct Count {
    std::string kind;    // such as "queues"
    size_t created = 0;  // or would be, in a dry run
    size_t existing = 0;
    size_t changed = 0;  // of the existing ones
  };
  bool dry_run = false;
  std::vector<Count> counts = {};
  std::vector<Omission> omissions = {};
  std::vector<Omission> warnings = {};  // about entities that are carried over
  std::vector<Omission> losses = {};    // only with ImportOptions::confirm
};
Json ToJson(const ImportReport& report);

// It checks the whole file against the cluster first. If the cluster refuses an entity later all
// the same, it deletes those that it has created and restores those that it has changed, unless a
// policy has taken effect. The error says whether that succeeded.
absl::StatusOr<ImportReport> ImportDefinitions(ClusterCalls& calls, std::string file,
                                               const ImportOptions& options);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_DEFINITIONS_IMPORT_H_
