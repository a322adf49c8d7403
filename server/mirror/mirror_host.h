// MirrorHost: runs the mirrors of one broker. README.md in this folder describes the design.
#ifndef VARVE_SERVER_MIRROR_MIRROR_HOST_H_
#define VARVE_SERVER_MIRROR_MIRROR_HOST_H_

#include <functional>
#include <memory>
#include <string>

#include "common/env/executor.h"
#include "server/api/mirror_service.h"
#include "server/mirror/source_login.h"

namespace varve::server {
class Broker;
}  // namespace varve::server

namespace varve::server::mirror {

// The references must outlive the host.
struct MirrorHostParts {
  Broker& broker;  // open, and not yet started
  const Clock& clock;
  Connector& connector;  // The mirrors run on its executor.
  Executor& blocking;    // runs `load_login`
  std::function<absl::StatusOr<SourceLogin>(const std::string& name)> load_login;
};

class MirrorHost : public MirrorService {
 public:
  // It begins its work when the broker is ready.
  static std::unique_ptr<MirrorHost> Make(MirrorHostParts parts);
  // Call it on the connector's executor, before the broker stops. It ends all work and closes the
  // connections; later calls get SHUTTING_DOWN. The host may be destroyed on any thread once the
  // broker's listeners are closed and that executor is idle.
  virtual void Stop() = 0;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_MIRROR_HOST_H_
