// Warns of denies on groups that a token can escape by naming no groups.
#ifndef VARVE_SERVER_PROCESS_GROUP_DENY_WATCH_H_
#define VARVE_SERVER_PROCESS_GROUP_DENY_WATCH_H_

#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "server/api/token_login.h"
#include "server/config/config.h"
#include "server/process/logging.h"
#include "server/security/security_store.h"

namespace varve::server {

// Thread-compatible. The store must outlive it.
class GroupDenyWatch {
 public:
  GroupDenyWatch(const Config& config, const SecurityStore& store)
      : store_(store),
        escapable_(!config.Text("security.oidc.issuer").empty() &&
                   !config.Flag("security.oidc.require_groups")),
        reads_groups_(!config.Text("security.oidc.groups_claim").empty()) {}

  // Logs one line if a further group has a deny since the last call.
  void Look() {
    const uint64_t revision = store_.revision();
    if (!escapable_ || std::exchange(revision_, revision) == revision) return;
    std::set<std::string> groups;
    std::string added;
    for (const Acl& acl :
         store_.Read([](const SecurityData& data) { return data.acls.Find({.allow = false}); })) {
      if (!acl.user.starts_with(kTokenGroupPrefix)) continue;
      groups.insert(acl.user);
      if (!groups_.contains(acl.user)) added = acl.user;
    }
    groups_ = std::move(groups);
    if (added.empty()) return;
    Log(LogLevel::kWarn, "oidc",
        reads_groups_ ? "an ACL denies a group, but a token without the groups claim passes it, "
                        "because security.oidc.require_groups is off"
                      : "an ACL denies a group, but every token passes it, because "
                        "security.oidc.groups_claim is empty",
        {{"group", added}, {"denied_groups", groups_.size()}});
  }

 private:
  const SecurityStore& store_;
  const bool escapable_;
  const bool reads_groups_;
  uint64_t revision_ = 0;
  std::set<std::string> groups_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_GROUP_DENY_WATCH_H_
