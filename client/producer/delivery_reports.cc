#include "client/producer/delivery_reports.h"

#include <algorithm>

#include "client/producer/waiting_sender.h"

namespace varve::client {

bool DeliveryReports::Add(Group group) {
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
    if (group.next < group.callbacks.size()) {
      RunNextCallback(group);
      continue;
    }
    finished_(group);
    groups_.pop_front();
  }
}

// The callback may drain the rest, so it gets nothing that the group owns.
void DeliveryReports::RunNextCallback(Group& group) {
  const size_t index = group.next++;
  const DeliveryCallback callback = std::exchange(group.callbacks[index], nullptr);
  if (!callback) return;
  while (index >= group.run_begin + group.origins[group.run].records)
    group.run_begin += group.origins[group.run++].records;
  const RecordOrigin origin = group.origins[group.run].origin;
  DeliveryReport report = group.report;
  if (report.offset >= 0) report.offset += static_cast<int64_t>(index);
  const LogSinkScope scope(origin.from_log_sink);
  running_ = Running{origin.ticket, !report.status.ok()};
  core_.RunCallback("a delivery callback", [&] { callback(report); });
  running_.reset();
}

}  // namespace varve::client
