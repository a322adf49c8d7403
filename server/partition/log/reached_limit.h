// ReachedLimit: tells operators that a partition or its coordinator refuses clients at a limit.
#ifndef VARVE_SERVER_PARTITION_LOG_REACHED_LIMIT_H_
#define VARVE_SERVER_PARTITION_LOG_REACHED_LIMIT_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/api/status_messages.h"
#include "server/partition/producers/client_limits.h"

namespace varve::server {

// Keeps the latest refusal as a condition, and passes some on to the log. Not thread-safe.
class ReachedLimit {
 public:
  ReachedLimit(GroupId group, const Clock& clock, std::shared_ptr<ClientLimits> limits)
      : group_(group), clock_(clock), limits_(std::move(limits)) {}

  // Ignores every status other than OVERLOADED and GROUP_FULL.
  void Note(const absl::Status& status);
  void AddCondition(std::vector<Condition>* out) const;

 private:
  const GroupId group_;
  const Clock& clock_;
  const std::shared_ptr<ClientLimits> limits_;
  std::string cause_;
  MonoTime since_;
  MonoTime shown_until_;
  MonoTime next_report_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_REACHED_LIMIT_H_
