// SecurityStore: this broker's copy of the users, ACLs and quotas.
#ifndef VARVE_SERVER_SECURITY_SECURITY_STORE_H_
#define VARVE_SERVER_SECURITY_SECURITY_STORE_H_

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "server/api/security.h"
#include "server/security/access_rules.h"
#include "server/security/security_data.h"

namespace varve::server {

// Thread-safe. Only the metadata fold writes, on its shard. A reader sees all records of a log
// entry or none. Nothing here is durable.
class SecurityStore {
 public:
  SecurityStore() : SecurityStore(OwnAccess()) {}
  explicit SecurityStore(const OwnAccess& own);

  // Returns `read(data)`, which runs under a shared lock and must not call the store.
  template <class Reader>
  auto Read(Reader read) const {
    const std::shared_lock lock(mutex_);
    return read(data_);
  }

  // Applies the records of the log entry `index`. Errors as SecurityData::Apply.
  absl::Status Apply(Index index, const std::vector<SecurityRecord>& records);
  // Replaces everything by the state as of the entry `index`.
  absl::Status Replace(Index index, const std::vector<SecurityRecord>& records);

  // Call it with the cluster's settings as of the entry `index`, after its records are applied.
  void SetClusterAccess(Index index, const ClusterAccess& cluster);

  // The rules of this broker. One atomic load. A change of them is a new revision.
  [[nodiscard]] AccessRules rules() const { return rules_.load(std::memory_order_acquire); }
  // The rules that hold on every broker, whatever its configuration says.
  [[nodiscard]] AccessRules cluster_rules() const;

  // The broker has caught up and serves. From now on the store never goes back to an older entry,
  // so a fold that is rebuilt does not revive removed users on its way.
  void Open() { open_.store(true, std::memory_order_release); }
  [[nodiscard]] bool open() const { return open_.load(std::memory_order_acquire); }

  // As Security::revision and Security::Watch.
  [[nodiscard]] uint64_t revision() const { return revision_.load(std::memory_order_acquire); }
  [[nodiscard]] std::unique_ptr<Registration> Watch(Task changed);
  // As RightsHistory::LastRestriction.
  [[nodiscard]] uint64_t LastRestriction(std::string_view user) const;

 private:
  struct Watchers;
  class Watcher;
  void NoteRestriction(const std::string& user);  // mutex_ held
  void UpdateRules();                             // mutex_ held
  void Publish(Index index);

  mutable std::shared_mutex mutex_;
  const OwnAccess own_;
  SecurityData data_;
  ClusterAccess cluster_;
  StoredAccess stored_;  // of data_
  std::atomic<AccessRules> rules_;
  // Revisions. The map has only users that exist.
  std::map<std::string, uint64_t, std::less<>> restricted_at_;
  uint64_t all_restricted_at_ = 0;
  Index shown_;  // the entry that data_ stands for; used by the writer alone
  std::atomic<bool> open_{false};
  std::atomic<uint64_t> revision_{1};
  const std::shared_ptr<Watchers> watchers_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_SECURITY_STORE_H_
