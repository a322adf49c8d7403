// How conditions are printed, and the exit code that they give.
#ifndef VARVE_CLIENT_CLI_CLUSTER_DOCTOR_OUTPUT_H_
#define VARVE_CLIENT_CLI_CLUSTER_DOCTOR_OUTPUT_H_

#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/admin.h"

namespace varve::cli {

// kExitUnhealthy when there is any condition, else 0.
int DoctorExitCode(const ClusterStatus& cluster);
// At most `shown` conditions and as many notes in the table; JSON has all.
std::string RenderDoctor(const ClusterHealth& cluster, size_t shown, OutputFormat format,
                         bool colour);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_DOCTOR_OUTPUT_H_
