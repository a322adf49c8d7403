// The defects that a test can plant in DecisionLog. That class is a template, and these functions
// keep Planted() out of the many files that include it (see common/base/planted_defect.h).
#ifndef VARVE_SERVER_PARTITION_STATE_MACHINE_DECISION_LOG_DEFECTS_H_
#define VARVE_SERVER_PARTITION_STATE_MACHINE_DECISION_LOG_DEFECTS_H_

namespace varve::server {

// Each returns Planted() of the Defect with the same name.
bool PlantedKnownInFormerTerm();
bool PlantedFoldKeptAhead();
bool PlantedUndecidedCounts();

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_STATE_MACHINE_DECISION_LOG_DEFECTS_H_
