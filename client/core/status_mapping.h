// Public Status from what the library meets: its own errors, common's, and those of brokers.
#ifndef VARVE_CLIENT_CORE_STATUS_MAPPING_H_
#define VARVE_CLIENT_CORE_STATUS_MAPPING_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "client/core/rpc.h"
#include "client/net/status_reason.h"
#include "common/base/error.h"
#include "varve/status.h"

namespace varve::client::wire {
class Status;
}

namespace varve::client {

inline constexpr char kUseClientPort[] = "Use the broker's grpc.address (port 9640 by default).";

// A row of the error table with a text of ours.
Status ErrorText(Reason reason, std::string text);
template <class... Pieces>
Status Error(Reason reason, const Pieces&... pieces) {
  return ErrorText(reason, StrCat(pieces...));
}
// The same error, known not to have taken effect (or the contrary). A refusal whose outcome
// becomes unknown gets the advice of OUTCOME_UNKNOWN.
Status WithOutcome(const Status& status, RequestOutcome outcome);
// The one place that decides the final error of a write, given that of its last attempt and whether
// an earlier one may have taken effect. An unknown outcome gets the reason OUTCOME_UNKNOWN, and the
// detail "cause" keeps the other reason. The records of an aborted transaction have no effect in
// any case. OK passes.
Status ErrorOfWrite(const Status& last, bool in_doubt = false);
// The same for an administrative change. A lasting refusal, such as TOPIC_EXISTS, keeps its reason.
Status ErrorOfChange(const Status& last, bool in_doubt = false);
// The cause of an unknown outcome, and the reason of any other error.
Reason ReasonBehind(const Status& error);
Status WithDetails(const Status& status, std::vector<std::pair<std::string, std::string>> more);

// INVALID_REQUEST unless `text` is UTF-8, which Protobuf requires of every string field.
Status CheckUtf8(std::string_view what, std::string_view text);
Status WithAdvice(const Status& status, std::string advice);
// Removes the warning about an unknown effect from a timeout's advice. Other statuses pass.
Status WithReadAdvice(const Status& status);
// Whether the size or content of a record caused the failure, according to the error table.
bool BlamesRecord(const Status& status);
Status NotRetryable(const Status& status);
// The error of an object that its program has closed. A loop that retries must end on it.
Status Closed(std::string_view what, Reason reason = Reason::SHUTTING_DOWN);

Status FromAbsl(const absl::Status& status);
// An error inside of a reply. OK for code 0. A reason that this library does not know is kept, with
// what the broker says about it.
Status FromWire(const wire::Status& status);
// The detail of an attempt that had no connection. It says nothing about earlier attempts.
inline constexpr char kUnsent[] = "unsent";
// How a call to `address` ended.
Status FromRpc(const RpcStatus& status, std::string_view address);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_STATUS_MAPPING_H_
