#include "server/partition/state_machine/decision_log_defects.h"

#include "server/api/defect.h"

namespace varve::server {

bool PlantedKnownInFormerTerm() { return Planted(Defect::kKnownInFormerTerm); }
bool PlantedFoldKeptAhead() { return Planted(Defect::kFoldKeptAhead); }
bool PlantedUndecidedCounts() { return Planted(Defect::kUndecidedCounts); }

}  // namespace varve::server
