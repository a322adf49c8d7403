#include "client/run/handler_failures.h"

#include <exception>
#include <string_view>

#include "client/consumer/reader_inbox.h"
#include "client/core/status_mapping.h"

namespace varve {
namespace client {
namespace {

constexpr std::string_view kPermanentFailure = "PERMANENT_FAILURE";
constexpr std::string_view kHandlerOutage = "HANDLER_OUTAGE";
constexpr Nanos kLongestRetryPause = 60 * kSecond;
// Elections and restarts are over well before this.
constexpr Nanos kReportedOutage = 30 * kSecond;

}  // namespace

Status FailureOfException() {
  try {
    throw;
  } catch (const PermanentError& error) {
    return PermanentFailure(error.what());
  } catch (const OutageError& error) {
    return Outage(error.what());
  } catch (const std::exception& error) {
    return HandlerFailure(error.what());
  } catch (const Status& status) {
    return status.ok() ? HandlerFailure("the handler threw a Status without an error") : status;
  } catch (...) {
    return HandlerFailure("the handler threw an exception that is not a std::exception");
  }
}

bool IsPermanentFailure(const Status& status) {
  // check-allow(error-text): a handler's reason, which has no row in the error table
  return status.reason() == kPermanentFailure;
}

bool IsReportedOutage(const Status& status) {
  // check-allow(error-text): a handler's reason, which has no row in the error table
  return status.reason() == kHandlerOutage;
}

bool IsOutageOfCluster(const Status& status) {
  // The status of a Flush is never retryable, so the table decides.
  const Reason reason = ReasonNamed(status.reason());
  return HasReason(status, reason) && InfoOf(reason).retryable;
}

bool IsLostOutput(const Status& status) {
  return !status.Detail("failed_records").empty() && !BlamesRecord(status);
}

Status CheckLoopCaller(ClientCore& client) {
  if (client.inherited()) return InheritedThroughFork();
  if (!client.executor().InExecutor()) return {};
  return Error(Reason::INVALID_REQUEST, "the loop blocks, so it cannot be run from a callback");
}

Status RetryRule::Validate() const {
  if (retries < 0) return Error(Reason::INVALID_CONFIG, "retries: must not be negative");
  if (backoff.count() < 0 || ToNanos(backoff) > kLongestRetryPause)
    return Error(Reason::INVALID_CONFIG, "backoff: must be from 0 to 60 s");
  return {};
}

std::string DescribeRecord(const ReadRecord& record) {
  return StrCat("the record at offset ", record.offset, " of ",
                DescribePartition({std::string(record.topic), record.partition}));
}

Status UnfinishedRecordError(const ReadRecord& record, const Status& error) {
  StatusParts parts = error.parts();
  parts.message = StrCat(DescribeRecord(record),
                         " has failed, and the group will get it again: ", parts.message);
  parts.retryable = false;
  return WithDetails(
      WithPartition(Status(std::move(parts)), {std::string(record.topic), record.partition}),
      {{"offset", std::to_string(record.offset)}});
}

void OutageReport::Note(const Status& status) {
  if (status.ok()) {
    since_.reset();
    if (std::exchange(reported_, false))
      client_.Log(LogLevel::kInfo, StrCat(subject_, " makes progress again"));
    return;
  }
  if (!since_) since_ = client_.Now();
  if (client_.Now() - *since_ < kReportedOutage || std::exchange(reported_, true)) return;
  client_.ReportProblem(StrCat(subject_, " has made no progress for ", kReportedOutage / kSecond,
                               " s, and keeps trying: ", status.ToString()));
}

}  // namespace client

inline namespace v0 {

Status HandlerFailure(std::string message) {
  return Status({.reason = "HANDLER_FAILED", .message = std::move(message), .retryable = true});
}

Status PermanentFailure(std::string message) {
  return Status({.reason = std::string(client::kPermanentFailure), .message = std::move(message)});
}

Status Outage(std::string message) {
  return Status({.reason = std::string(client::kHandlerOutage),
                 .message = std::move(message),
                 .retryable = true});
}

}  // namespace v0
}  // namespace varve
