#include "client/producer/failure_tally.h"

#include <iterator>
#include <string>

#include "common/base/strings.h"

namespace varve::client {
namespace {

constexpr size_t kMostTalliedFlushes = 64;
constexpr std::string_view kFailedRecordsAdvice =
    "Check the cluster with 'varve doctor'. Other records are stored, so repeat only those whose "
    "own callback reports the outcome NOT_APPLIED.";

}  // namespace

void FailureTally::Add(FlushNumber flush, const Status& error, uint64_t records) {
  failures_.try_emplace(flush, Failures{error}).first->second.records += records;
  if (failures_.size() <= kMostTalliedFlushes) return;
  // An earlier flush then reports these, so no failure is reported too late.
  const auto second = std::next(failures_.begin());
  failures_.begin()->second.records += second->second.records;
  failures_.erase(second);
}

void FailureTally::Add(const FailureTally& other) {
  for (const auto& [flush, failures] : other.failures_)
    Add(flush, failures.first, failures.records);
}

FailureTally FailureTally::TakeUpTo(FlushNumber flush) {
  FailureTally taken;
  while (!failures_.empty() && failures_.begin()->first <= flush)
    taken.failures_.insert(failures_.extract(failures_.begin()));
  return taken;
}

Status FailureTally::ToStatus() const {
  if (empty()) return {};
  uint64_t records = 0;
  for (const auto& [flush, failures] : failures_) records += failures.records;
  const Status& first = failures_.begin()->second.first;
  // Not retryable, because another Flush would not send them again. For the same reason, the advice
  // of a temporary error does not apply: the program could only repeat stored records too.
  return Status(
      {.reason = std::string(first.reason()),
       .message = StrCat(records,
                         records == 1 ? " record failed: " : " records failed, the first because ",
                         first.message()),
       .advice = std::string(first.retryable() ? kFailedRecordsAdvice : first.advice()),
       .outcome = records == 1 ? first.outcome() : RequestOutcome::kUnknown,
       .details = {{"failed_records", std::to_string(records)}}});
}

}  // namespace varve::client
