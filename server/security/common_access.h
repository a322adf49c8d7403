// The access that an earlier state of a cluster may grant after a restore: only what a later state
// grants too. All functions are pure, except that a new password gets a random salt.
#ifndef VARVE_SERVER_SECURITY_COMMON_ACCESS_H_
#define VARVE_SERVER_SECURITY_COMMON_ACCESS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/security/security_data.h"

namespace varve::server {

struct AccessRevision {
  std::vector<SecurityRecord> records;  // to apply to the earlier state
  std::vector<std::string> notes;       // what was decided, for the operator
};

// Takes from `earlier` the users, passwords, tags, ACLs and permissions that `later` no longer has,
// and adds the denies of `later`. It takes no grant from `later`, which may be an intruder's work.
// `stores_revocations`: the earlier state has feature level 13.
absl::StatusOr<AccessRevision> KeepCommonAccess(const SecurityData& earlier,
                                                const SecurityData& later, WallTime later_time,
                                                bool stores_revocations);

// Makes sure that somebody can administer the state that was `original` and is now `revised`: gives
// the user admin the password of security.admin_password_file, which may be empty, if that user has
// lost its login or no super user has one. `secured`: a later state had a super user. Fails with
// CONFIG_FILE_INVALID if the cluster would be locked, or open to all.
absl::StatusOr<AccessRevision> KeepAdministrator(const SecurityData& original,
                                                 const SecurityData& revised, bool secured,
                                                 const std::string& admin_password, WallTime now);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_COMMON_ACCESS_H_
