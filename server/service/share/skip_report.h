// SkipReport: names every record that a share window archives without a dead letter.
#ifndef VARVE_SERVER_SERVICE_SHARE_SKIP_REPORT_H_
#define VARVE_SERVER_SERVICE_SHARE_SKIP_REPORT_H_

#include <array>
#include <functional>
#include <optional>
#include <vector>

#include "server/api/share_delivery_service.h"

namespace varve::server {

// The first 20 reports of every 10 s go out at once. Further offsets are gathered until that time
// is over, or until they fill a report of 200 ranges. Not thread-safe.
class SkipReport {
 public:
  // `blank` names the window. `report` may be null, and must outlive this.
  SkipReport(const ShareDrop& blank, const std::function<void(const ShareDrop&)>& report);

  // Also reports what is due.
  void Add(const std::vector<FailedRange>& skipped, MonoTime now);
  void Flush();
  // Reports at once that the log has lost so many unfinished offsets of this range.
  void ReportDeleted(Offset first, Offset last, int64_t offsets) const;
  // When the owner must call Add again.
  [[nodiscard]] std::optional<MonoTime> NextWork() const;

 private:
  void Report(ShareDrop& drop);

  const std::function<void(const ShareDrop&)>& report_;
  std::array<ShareDrop, 2> gathered_;  // at the delivery limit, and rejected
  MonoTime period_end_;
  int reports_ = 0;  // in this period
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_SKIP_REPORT_H_
