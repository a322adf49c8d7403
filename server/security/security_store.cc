#include "server/security/security_store.h"

#include <list>
#include <utility>

#include "common/base/error.h"
#include "server/api/token_login.h"

namespace varve::server {

struct SecurityStore::Watchers {
  std::mutex mutex;  // also held while the tasks run
  std::list<Task> tasks;
};

class SecurityStore::Watcher final : public Registration {
 public:
  Watcher(std::shared_ptr<Watchers> watchers, Task task) : watchers_(std::move(watchers)) {
    const std::lock_guard lock(watchers_->mutex);
    at_ = watchers_->tasks.insert(watchers_->tasks.end(), std::move(task));
  }
  ~Watcher() override {
    std::list<Task> removed;  // destroyed after the lock is released
    const std::lock_guard lock(watchers_->mutex);
    removed.splice(removed.end(), watchers_->tasks, at_);
  }

 private:
  const std::shared_ptr<Watchers> watchers_;
  std::list<Task>::iterator at_;
};

SecurityStore::SecurityStore(const OwnAccess& own)
    : own_(own), rules_(AccessRulesOf(own, {}, {})), watchers_(std::make_shared<Watchers>()) {}

absl::Status SecurityStore::Apply(Index index, const std::vector<SecurityRecord>& records) {
  if (records.empty() || (open() && index <= shown_)) return absl::OkStatus();
  {
    const std::unique_lock lock(mutex_);
    for (const SecurityRecord& record : records) {
      const std::optional<std::string> restricted = data_.UserRestrictedBy(record);
      VARVE_RETURN_IF_ERROR(data_.Apply(record));
      if (restricted) NoteRestriction(*restricted);
    }
    UpdateRules();
  }
  Publish(index);
  return absl::OkStatus();
}

absl::Status SecurityStore::Replace(Index index, const std::vector<SecurityRecord>& records) {
  if (open() && index < shown_) return absl::OkStatus();
  SecurityData fresh;
  for (const SecurityRecord& record : records) VARVE_RETURN_IF_ERROR(fresh.Apply(record));
  {
    const std::unique_lock lock(mutex_);
    std::swap(data_, fresh);
    NoteRestriction(std::string(kWildcard));
    UpdateRules();
  }
  Publish(index);
  return absl::OkStatus();
}

void SecurityStore::SetClusterAccess(Index index, const ClusterAccess& cluster) {
  if (cluster == cluster_ || (open() && index < shown_)) return;
  {
    const std::unique_lock lock(mutex_);
    cluster_ = cluster;
    UpdateRules();
  }
  Publish(index);
}

AccessRules SecurityStore::cluster_rules() const {
  const std::shared_lock lock(mutex_);
  return AccessRulesOf({}, cluster_, stored_);
}

void SecurityStore::UpdateRules() {
  const AccessUpgradeValue upgrade = data_.upgrade.value_or(AccessUpgradeValue());
  stored_ = {data_.HasSuperUser(), data_.upgrade.has_value(), upgrade.unchecked_logins(),
             upgrade.anonymous_acls()};
  const AccessRules next = AccessRulesOf(own_, cluster_, stored_);
  if (next.anonymous_acls && !rules().anonymous_acls && next.mode != AuthenticationMode::kRequired)
    NoteRestriction(std::string(kWildcard));
  rules_.store(next, std::memory_order_release);
}

void SecurityStore::NoteRestriction(const std::string& user) {
  const uint64_t next = revision() + 1;
  if (user == kWildcard) {
    all_restricted_at_ = next;
    restricted_at_.clear();
  } else if (HasTokenPrefix(user)) {
    // The store does not know the members of a group, so all users of tokens share one entry.
    restricted_at_[std::string(kTokenUserPrefix)] = next;
  } else if (data_.FindUser(user) != nullptr) {
    restricted_at_[user] = next;
  } else {
    restricted_at_.erase(user);
  }
}

uint64_t SecurityStore::LastRestriction(std::string_view user) const {
  const std::shared_lock lock(mutex_);
  const auto own = restricted_at_.find(HasTokenPrefix(user) ? kTokenUserPrefix : user);
  return own != restricted_at_.end() ? own->second : all_restricted_at_;
}

void SecurityStore::Publish(Index index) {
  shown_ = index;
  revision_.fetch_add(1, std::memory_order_acq_rel);
  const std::lock_guard lock(watchers_->mutex);
  for (Task& task : watchers_->tasks) task();
}

std::unique_ptr<Registration> SecurityStore::Watch(Task changed) {
  return std::make_unique<Watcher>(watchers_, std::move(changed));
}

}  // namespace varve::server
