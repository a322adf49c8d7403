// BrokerTls: the process's certificate store, and the thread that reloads it.
#ifndef VARVE_SERVER_PROCESS_BROKER_TLS_H_
#define VARVE_SERVER_PROCESS_BROKER_TLS_H_

#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

#include "absl/status/status.h"
#include "server/cluster/broker_watch.h"
#include "server/config/config.h"
#include "server/net/tls/certificate_store.h"

namespace varve::server {

// It must outlive the listeners and the broker. After Open it is thread-safe.
class BrokerTls {
 public:
  // Loads the files if tls.cert is set, and warns of settings with which clients will fail. Fails
  // with CONFIG_FILE_INVALID.
  absl::Status Open(const Config& config);
  // Fails as Open would, and starts nothing.
  static absl::Status CheckFiles(const Config& config);
  // Null if TLS is off.
  [[nodiscard]] CertificateStore* get() const { return store_.get(); }
  // Adds the causes of the conditions about certificates.
  void Describe(BrokerSight& sight) const;
  // Has the files read at once and the outcome logged. Any thread may call it, also during Open.
  void RequestReload(const Config& config);

 private:
  void ReloadUntil(const std::stop_token& stop);

  std::mutex mutex_;
  std::condition_variable_any wake_;
  bool reload_requested_ = false;  // guarded by mutex_
  std::unique_ptr<CertificateStore> store_;
  // A thread of its own, because reading a file may block, and because a broker that waits for its
  // cluster must pick up a corrected file too.
  std::jthread reloader_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_BROKER_TLS_H_
