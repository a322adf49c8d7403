#include "client/producer/delivery_reports.h"

#include <algorithm>
#include <string>

#include "client/producer/waiting_sender.h"
#include "common/base/strings.h"

namespace varve::client {

bool DeliveryReports::Add(Group group) {
  if (!group.report.status.ok()) {
    const auto heard = std::ranges::count_if(
        group.callbacks, [](const DeliveryCallback& callback) { return callback != nullptr; });
    NoteUnheardFailure(group.report.status, group.records - static_cast<size_t>(heard));
  }
  const bool needs_no_program =
      group.report.status.ok() && std::ranges::all_of(group.callbacks, [](const auto& callback) {
        return !callback || WaitingSender::IsIn(callback);
      });
  groups_.push_back(std::move(group));
  if (groups_.size() > 1) return false;
  if (needs_no_program) Drain();
  return !needs_no_program;
}

void DeliveryReports::Drain() {
  while (!groups_.empty()) {
    Group& group = groups_.front();
    if (group.next == group.callbacks.size()) {
      finished_(group);
      groups_.pop_front();
      continue;
    }
    // The callback may drain the rest, so it gets nothing that the group owns.
    DeliveryReport report = group.report;
    if (report.offset >= 0) report.offset += static_cast<int64_t>(group.next);
    if (const DeliveryCallback callback = std::exchange(group.callbacks[group.next++], nullptr))
      core_.RunCallback("a delivery callback", [&] { callback(report); });
  }
}

void DeliveryReports::NoteUnheardFailure(const Status& status, size_t records) {
  const std::lock_guard lock(mutex_);
  if (unheard_ == 0) first_unheard_ = status;
  unheard_ += records;
}

Status DeliveryReports::TakeUnheardFailure() {
  const std::lock_guard lock(mutex_);
  const uint64_t records = std::exchange(unheard_, 0);
  if (records == 0) return {};
  // Not retryable, because another Flush would not send them again.
  return Status(
      {.reason = std::string(first_unheard_.reason()),
       .message = StrCat(records,
                         records == 1 ? " record failed: " : " records failed, the first because ",
                         first_unheard_.message()),
       .advice = std::string(first_unheard_.advice()),
       .outcome = records == 1 ? first_unheard_.outcome() : RequestOutcome::kUnknown,
       .details = {{"failed_records", std::to_string(records)}}});
}

}  // namespace varve::client
