// What all loops of the library do with failures: of a handler, and of the cluster.
#ifndef VARVE_CLIENT_RUN_HANDLER_FAILURES_H_
#define VARVE_CLIENT_RUN_HANDLER_FAILURES_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "client/core/client_core.h"
#include "varve/run.h"

namespace varve::client {

// The exception that is being handled, as the failure of a handler.
Status FailureOfException();

bool IsPermanentFailure(const Status& status);
bool IsReportedOutage(const Status& status);
// Whether a handler has passed on an error of this library that says nothing about its record.
bool IsOutageOfCluster(const Status& status);
// Whether sent records have failed for another reason than their own size or content.
bool IsLostOutput(const Status& status);
// Fails on a thread that must not block.
Status CheckLoopCaller(ClientCore& client);

template <class Call>
Status CallWithoutThrowing(const Call& call) {
  try {
    return call();
  } catch (...) {
    return FailureOfException();
  }
}

// The rule of RunOptions and TransformOptions for retries.
struct RetryRule {
  int retries = 0;
  std::chrono::milliseconds backoff{0};

  [[nodiscard]] Status Validate() const;
};

// For a message: the record at offset 7 of partition 3 of topic "orders".
std::string DescribeRecord(const ReadRecord& record);
// What a loop returns for a record that it cannot get past. It is never retryable.
Status UnfinishedRecordError(const ReadRecord& record, const Status& error);

// A loop retries what Poll would have returned to the program, so it reports a long outage itself.
// Not thread-safe.
class OutageReport {
 public:
  // `subject` names the loop in messages.
  OutageReport(ClientCore& client, std::string subject)
      : client_(client), subject_(std::move(subject)) {}
  // Takes each result of the loop's calls.
  void Note(const Status& status);

 private:
  ClientCore& client_;
  const std::string subject_;
  std::optional<MonoTime> since_;
  bool reported_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_HANDLER_FAILURES_H_
