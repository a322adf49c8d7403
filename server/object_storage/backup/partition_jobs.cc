#include "server/object_storage/backup/partition_jobs.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr size_t kJobsAtOnce = 4;
constexpr size_t kMostNamedPartitions = 20;

}  // namespace

AsyncStatus PartitionJobs::Run() {
  std::vector<std::pair<GroupId, Job>> jobs = std::exchange(waiting_, {});
  const auto run = [&](size_t i) { return RunJob(jobs[i].first, std::move(jobs[i].second)); };
  VARVE_CO_RETURN_IF_ERROR(co_await ForEachIndex(jobs.size(), kJobsAtOnce, run));
  co_return damaged_.empty() ? absl::OkStatus() : DescribeDamage();
}

// Thousands of jobs may end at once, so each is followed by a turn for the other tasks.
AsyncStatus PartitionJobs::RunJob(GroupId group, Job job) {
  const absl::Status status = co_await job();
  co_await Yield(home_);
  if (ReasonOf(status) == Reason::DATA_LOSS) {
    damaged_.emplace(group, status);
  } else if (!status.ok()) {
    co_return AddContext(status, names_[group]);
  }
  co_return absl::OkStatus();
}

absl::Status PartitionJobs::DescribeDamage() const {
  std::string names;
  size_t named = 0;
  for (const auto& [group, status] : damaged_) {
    if (named++ == kMostNamedPartitions) {
      names += StrCat(" and ", damaged_.size() - kMostNamedPartitions, " more");
      break;
    }
    const auto name = names_.find(group);
    names += StrCat(names.empty() ? "" : ", ",
                    name != names_.end() ? name->second : StrCat("group ", group));
  }
  return WithAdvice(
      AddContext(damaged_.begin()->second, StrCat("the backup of ", names, " is damaged")),
      "Put the object back into the object store, use another restore point, or restore "
      "the rest by accepting the loss. See docs/operations/backup-runbook.md.");
}

}  // namespace varve::server
