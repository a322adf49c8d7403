// What the classes of the backup share: the parts of their broker, and guards for callbacks.
#ifndef VARVE_SERVER_BACKUP_BACKUP_PARTS_H_
#define VARVE_SERVER_BACKUP_BACKUP_PARTS_H_

#include <functional>
#include <memory>
#include <utility>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/backup/backup_options.h"

namespace varve::storage {
class DataDirectory;
}  // namespace varve::storage

namespace varve::server {

class Catalogue;
class ClusterView;
class Controller;
class PartitionHost;
class PeerClient;

// All references outlive the backup.
struct BackupParts {
  BackupOptions options;
  Executor& home;
  const Clock& clock;
  storage::DataDirectory& directory;
  PartitionHost& host;
  const Catalogue& catalogue;
  const ClusterView& view;
  PeerClient* client = nullptr;             // null: this broker is alone
  std::function<Controller*()> controller;  // on the metadata partition's shard; may return null
};

// A member of an object that is confined to one executor.
class Lifetime {
 public:
  // Wraps a callback so that it does nothing once the owner is destroyed or has called Renew.
  template <class Callback>
  [[nodiscard]] auto Guard(Callback callback) const {
    return [alive = std::weak_ptr(token_), callback = std::move(callback)](auto... args) mutable {
      if (!alive.expired()) callback(std::move(args)...);
    };
  }
  // The same for a callback that is called once, on any thread. It then runs on `home`.
  template <class Callback>
  [[nodiscard]] auto GuardOn(Executor& home, Callback callback) const {
    return [&home, guarded = Guard(std::move(callback))](auto... args) mutable {
      home.Post([run = std::move(guarded), ... values = std::move(args)]() mutable {
        run(std::move(values)...);
      });
    };
  }
  void Renew() { token_ = std::make_shared<char>(); }

 private:
  std::shared_ptr<char> token_ = std::make_shared<char>();
};

}  // namespace varve::server

#endif  // VARVE_SERVER_BACKUP_BACKUP_PARTS_H_
