#include "server/object_storage/backup/partition_jobs.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr size_t kJobsAtOnce = 4;
constexpr size_t kMostNamedPartitions = 20;

}  // namespace

void PartitionJobs::Run(ObjectStore::Done done) {
  done_ = std::move(done);
  home_.Post(lifetime_.Guard([this] { Advance(); }));
}

void PartitionJobs::Advance() {
  while (!waiting_.empty() && running_.size() < kJobsAtOnce) {
    const GroupId group = waiting_.front().first;
    Job job = std::move(waiting_.front().second);
    waiting_.pop_front();
    running_[group] = job(lifetime_.GuardOn(
        home_, [this, group](const absl::Status& status) { OnDone(group, status); }));
  }
  if (running_.empty()) std::exchange(done_, nullptr)(Outcome());
}

void PartitionJobs::OnDone(GroupId group, const absl::Status& status) {
  running_.erase(group);
  if (ReasonOf(status) == Reason::DATA_LOSS) {
    damaged_.emplace(group, status);
  } else if (!status.ok()) {
    failure_.Update(AddContext(status, names_[group]));
    waiting_.clear();
  }
  Advance();
}

absl::Status PartitionJobs::Outcome() const {
  if (!failure_.ok() || damaged_.empty()) return failure_;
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
