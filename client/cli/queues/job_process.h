// Runs a program for one message of a queue, for `varve queue receive --exec`.
#ifndef VARVE_CLIENT_CLI_QUEUES_JOB_PROCESS_H_
#define VARVE_CLIENT_CLI_QUEUES_JOB_PROCESS_H_

#include <string>
#include <vector>

#include "varve/queue_types.h"
#include "varve/status.h"

namespace varve::cli {

// EX_DATAERR of sysexits.h: the input is wrong, so no retry can help.
inline constexpr int kJobRejectCode = 65;

struct JobOutcome {
  enum class Kind { kDone, kFailed, kRejected };
  Kind kind = Kind::kDone;
  std::string cause = {};  // unless it is done
};

// Runs `command` without a shell and waits for it. The body is its standard input, and the
// properties are in the variables VARVE_JOB_*. An error means that this machine cannot run the
// command, whatever the message is. Thread-safe.
Result<JobOutcome> RunJobProcess(const std::vector<std::string>& command, const std::string& queue,
                                 const QueueDelivery& delivery);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_JOB_PROCESS_H_
