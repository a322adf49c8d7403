// Finds out what a change of policies would do to the queues of a virtual host.
#ifndef VARVE_SERVER_QUEUES_SERVICE_POLICY_PREVIEW_H_
#define VARVE_SERVER_QUEUES_SERVICE_POLICY_PREVIEW_H_

#include "common/env/await.h"
#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

// The caller has authorised the change, whose policies have stored names. `current` may also hold
// the policies of other virtual hosts, and is read only within the call.
AsyncOr<v1::PreviewPoliciesReply> PreviewPolicyChange(ScopeRef scope,
                                                      const queues::PolicySet& current,
                                                      PreviewPoliciesRequest change);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_POLICY_PREVIEW_H_
