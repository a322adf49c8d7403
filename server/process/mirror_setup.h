// ProcessMirrors: the mirrors of the process, with their threads, sockets and credentials files.
#ifndef VARVE_SERVER_PROCESS_MIRROR_SETUP_H_
#define VARVE_SERVER_PROCESS_MIRROR_SETUP_H_

#include <memory>

#include "server/config/config.h"
#include "server/mirror/mirror_host.h"

namespace varve::server {

struct BrokerSight;

// Make it before the broker starts, stop it before the broker stops, and destroy it after the
// listeners.
class ProcessMirrors {
 public:
  ProcessMirrors(const Config& config, Broker& broker);

  [[nodiscard]] MirrorService& service() { return *host_; }
  void Describe(BrokerSight& sight) const;
  // Blocks until no mirror uses the broker any more. Idempotent.
  void Stop();

 private:
  const std::unique_ptr<Executor> logins_;
  std::unique_ptr<mirror::MirrorHost> host_;
  const std::unique_ptr<Connector> connector_;  // last: its thread must end before the host
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_MIRROR_SETUP_H_
