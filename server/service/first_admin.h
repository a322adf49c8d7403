// FirstAdmin: creates the super user "admin" in a cluster that has no super user.
#ifndef VARVE_SERVER_SERVICE_FIRST_ADMIN_H_
#define VARVE_SERVER_SERVICE_FIRST_ADMIN_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "server/controller/controller_client.h"

namespace varve::server {

class BrokerSecurity;

// Every broker with a password tries, and the controller takes the first. A broker keeps trying
// while there is no controller or the cluster is below kSecurityFeatureLevel. After construction it
// is confined to `home`, the metadata partition's shard. All references must outlive it.
class FirstAdmin {
 public:
  // Derives the verifiers and keeps no password. Errors as CheckNewPassword.
  static absl::StatusOr<std::unique_ptr<FirstAdmin>> Make(const std::string& password,
                                                          const Clock& clock, Executor& home,
                                                          BrokerSecurity& security,
                                                          ControllerClient& controller);

  // Call it before Start. CONFIG_FILE_INVALID if the first super user would take every right from
  // the clients of a cluster that is in use, and nobody has said that this is meant.
  [[nodiscard]] absl::Status CheckLocksNobodyOut(bool cluster_in_use) const;
  // `tried` runs after the first attempt, whatever its outcome.
  void Start(Task tried);
  void Stop() { stopped_ = true; }

 private:
  FirstAdmin(std::string change, const Clock& clock, Executor& home, BrokerSecurity& security,
             ControllerClient& controller);
  void OnAnswer(const absl::StatusOr<std::string>& answer);

  const std::string change_;
  const Clock& clock_;
  Executor& home_;
  BrokerSecurity& security_;
  ControllerClient& controller_;
  bool stopped_ = false;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_FIRST_ADMIN_H_
