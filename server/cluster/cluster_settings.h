// ClusterSettings: the values of the cluster's settings that act on this broker.
#ifndef VARVE_SERVER_CLUSTER_CLUSTER_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_CLUSTER_SETTINGS_H_

#include <array>
#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/cluster/cluster_setting_table.h"

namespace varve::server {

class StoredSettings;

// Thread-safe. Read a value where it is used, since it may change at any time.
//
// While the cluster stores no settings, as below feature level 13, this broker's file decides.
// Then the stored values do, except that logins are never weaker here than the file says.
class ClusterSettings {
 public:
  // The listener is called until the last copy of this is destroyed.
  using Subscription = std::shared_ptr<const std::function<void()>>;

  // Every setting has its default.
  ClusterSettings();

  // As NumberIn. These three are one atomic load.
  [[nodiscard]] int64_t Number(ClusterSetting setting) const {
    return numbers_[static_cast<size_t>(setting)].load();
  }
  [[nodiscard]] Nanos Duration(ClusterSetting setting) const { return Number(setting); }
  [[nodiscard]] bool Flag(ClusterSetting setting) const { return Number(setting) != 0; }
  [[nodiscard]] std::string Text(ClusterSetting setting) const;
  [[nodiscard]] std::vector<std::string> List(ClusterSetting setting) const;

  // What the configuration file, the environment and the flags of this broker give.
  [[nodiscard]] SettingTexts file() const;
  // Null while the cluster stores no settings.
  [[nodiscard]] std::shared_ptr<const StoredSettings> stored() const;

  // The listener runs after each change of stored() or file(), on the metadata partition's shard or
  // on the thread that opens the broker. It may read the settings, and must not block.
  [[nodiscard]] Subscription Subscribe(std::function<void()> listener) const;

  // For the broker as it opens.
  void SetFile(NodeId self, SettingTexts file);
  // For the metadata's state machine.
  void SetStored(std::shared_ptr<const StoredSettings> stored);

 private:
  // Computes the values, releases the lock, and calls the listeners.
  void Publish(std::unique_lock<std::mutex> lock);

  std::array<std::atomic<int64_t>, kClusterSettingCount> numbers_{};
  mutable std::mutex mutex_;  // guards all below
  std::array<std::string, kClusterSettingCount> texts_;
  NodeId self_;
  SettingTexts file_;
  std::shared_ptr<const StoredSettings> stored_;
  mutable std::vector<Subscription::weak_type> listeners_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLUSTER_SETTINGS_H_
