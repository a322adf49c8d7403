#include "server/process/mirror_setup.h"

#include <future>
#include <string>

#include "server/cluster/broker_watch.h"
#include "server/mirror/source_credentials.h"
#include "server/process/logging.h"

namespace varve::server {

ProcessMirrors::ProcessMirrors(const Config& config, Broker& broker)
    : logins_(ThreadExecutor("mirror-login")), connector_(SocketConnector("mirror")) {
  const auto credentials = std::make_shared<mirror::SourceCredentials>(
      RealFileSystem(), RealClock(), config.Text("mirror.credentials_dir"), CurlHttpClient,
      [](const std::string& name, const std::string& key) {
        Log(LogLevel::kWarn, "mirror", "a credentials file has a key that its login does not use",
            {{"credentials", name}, {"key", key}});
      });
  const auto load_login = [credentials](const std::string& name) {
    return credentials->Load(name);
  };
  host_ = mirror::MirrorHost::Make({broker, RealClock(), *connector_, *logins_, load_login});
}

void ProcessMirrors::Describe(BrokerSight& sight) const {
  const MirrorHealth health = host_->Health();
  sight.mirror_stopped = health.stopped;
  sight.mirror_behind = health.behind;
  sight.mirror_incomplete = health.incomplete;
}

void ProcessMirrors::Stop() {
  std::promise<void> stopped;
  connector_->executor()->Post([&] {
    host_->Stop();
    stopped.set_value();
  });
  stopped.get_future().wait();
}

}  // namespace varve::server
