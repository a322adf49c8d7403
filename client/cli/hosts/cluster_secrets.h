// The CA, certificates and passwords of a prepared cluster.
#ifndef VARVE_CLIENT_CLI_HOSTS_CLUSTER_SECRETS_H_
#define VARVE_CLIENT_CLI_HOSTS_CLUSTER_SECRETS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/hosts/cluster_spec.h"
#include "client/cli/hosts/output_directory.h"
#include "client/cli/security/certificate_authority.h"

namespace varve::cli {

struct ClusterSecrets {
  std::string ca_certificates;                         // never with a key
  std::map<uint32_t, IssuedCertificate> certificates;  // by node id
  std::string admin_password;
  std::string prometheus_password;
  std::optional<std::string> environment;  // the user's varved.env
  bool ca_expires_soon = false;
  std::vector<OutputFile> unsaved;  // the originals of what is new
};

// Reads the secrets in `directory` and makes those that are due, but writes nothing. Only a cluster
// that `is_new` gets a CA or a password. A broker gets a certificate with `renew`, or if its
// present one has other names or another CA, or expires within 30 days.
Result<ClusterSecrets> GatherSecrets(const OutputDirectory& directory, const ClusterSpec& spec,
                                     bool is_new, bool renew);

// Saves what is new, and removes the certificates of the hosts that only `former` has.
Status SaveSecrets(const ClusterSecrets& secrets, const ClusterSpec& former,
                   const ClusterSpec& spec, OutputDirectory& directory);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_HOSTS_CLUSTER_SECRETS_H_
