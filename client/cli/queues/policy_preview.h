// Shows what a change of a policy would do, and asks before it loses messages.
#ifndef VARVE_CLIENT_CLI_QUEUES_POLICY_PREVIEW_H_
#define VARVE_CLIENT_CLI_QUEUES_POLICY_PREVIEW_H_

#include <string>

#include "client/cli/core/command.h"
#include "varve/policies.h"

namespace varve::cli {

struct PolicyReview {
  bool dry_run = false;
  bool yes = false;
};

// A dry run prints the whole preview. Otherwise this notes the losses, and fails unless there are
// none or the user agrees. `change` is a question without its mark, such as: Set the policy "cap".
Status ReviewPolicyChange(const GlobalOptions& global, const PolicyReview& review,
                          const std::string& change, Result<PolicyPreview> preview);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_POLICY_PREVIEW_H_
