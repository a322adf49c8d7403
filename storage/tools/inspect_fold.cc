// The state store against the logs that it is derived from. Every block must pass its checksum, and
// no state machine may be ahead of its log.
#include <utility>

#include "common/base/error.h"
#include "storage/tools/inspect_files.h"

namespace varve::storage {

void InspectFolds(const InspectOptions& options, const std::string& path, bool in_use,
                  const ReplicaTable& replicas, InspectedFolds* out) {
  out->finding.path = "fold";
  const std::string anew = "removes it and rebuilds it from the logs";
  auto folds = options.look_at_folds(path);
  if (!folds.ok()) {
    // Files may go while a broker works with them.
    Blame(&out->finding, in_use ? Verdict::kTorn : Verdict::kCorrupt, 0, MessageOf(folds.status()));
    if (!in_use) out->finding.recovery = anew;
    return;
  }
  out->folds = *std::move(folds);
  for (const InspectedFold& fold : out->folds) {
    out->finding.bytes += fold.bytes;
    const ReplicaRecord* record = replicas.Find(fold.group);
    if (in_use || record == nullptr || fold.fold.position.applied <= record->scalars.end.last_index)
      continue;
    Blame(&out->finding, Verdict::kCorrupt, 0,
          StrCat("group ", fold.group, " is applied up to index ", fold.fold.position.applied,
                 ", and its log ends at ", record->scalars.end.last_index));
  }
}

}  // namespace varve::storage
