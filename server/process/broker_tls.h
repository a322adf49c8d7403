// BrokerTls: the process's certificate stores, and the thread that reloads them.
#ifndef VARVE_SERVER_PROCESS_BROKER_TLS_H_
#define VARVE_SERVER_PROCESS_BROKER_TLS_H_

#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "server/cluster/broker_watch.h"
#include "server/config/config.h"
#include "server/net/tls/certificate_store.h"

namespace varve::server {

// It must outlive the listeners and the broker. After Open it is thread-safe.
class BrokerTls {
 public:
  // Loads the files of the listeners that have TLS, and warns of settings with which clients will
  // fail. Fails with CONFIG_FILE_INVALID.
  absl::Status Open(const Config& config);
  // Fails as Open would, and starts nothing.
  static absl::Status CheckFiles(const Config& config);
  // For all ports but the external listeners. Null if they have no TLS.
  [[nodiscard]] CertificateStore* get() const { return store_.get(); }
  // For the external listeners. It equals get() unless they have settings of their own.
  [[nodiscard]] CertificateStore* external() const {
    return external_store_ != nullptr ? external_store_.get() : get();
  }
  // Adds the causes of the conditions about certificates.
  void Describe(BrokerSight& sight) const;
  // Has the files read at once and the outcome logged. Any thread may call it, also during Open.
  void RequestReload(const Config& config);

 private:
  absl::Status Load(const Config& config);
  [[nodiscard]] std::vector<CertificateStore*> Stores() const;
  void ReloadUntil(const std::stop_token& stop);

  std::mutex mutex_;
  std::condition_variable_any wake_;
  bool reload_requested_ = false;  // guarded by mutex_
  std::unique_ptr<CertificateStore> store_;
  std::unique_ptr<CertificateStore> external_store_;
  // A thread of its own, because reading a file may block, and because a broker that waits for its
  // cluster must pick up a corrected file too.
  std::jthread reloader_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_BROKER_TLS_H_
