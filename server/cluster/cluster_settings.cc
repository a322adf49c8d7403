#include "server/cluster/cluster_settings.h"

#include <utility>

#include "server/cluster/stored_settings.h"

namespace varve::server {

ClusterSettings::ClusterSettings() { Publish(std::unique_lock(mutex_)); }

std::string ClusterSettings::Text(ClusterSetting setting) const {
  const std::lock_guard lock(mutex_);
  return texts_[static_cast<size_t>(setting)];
}

std::vector<std::string> ClusterSettings::List(ClusterSetting setting) const {
  return ItemsIn(Text(setting));
}

SettingTexts ClusterSettings::file() const {
  const std::lock_guard lock(mutex_);
  return file_;
}

std::shared_ptr<const StoredSettings> ClusterSettings::stored() const {
  const std::lock_guard lock(mutex_);
  return stored_;
}

ClusterSettings::Subscription ClusterSettings::Subscribe(std::function<void()> listener) const {
  auto subscription = std::make_shared<const std::function<void()>>(std::move(listener));
  const std::lock_guard lock(mutex_);
  std::erase_if(listeners_, [](const auto& each) { return each.expired(); });
  listeners_.push_back(subscription);
  return subscription;
}

void ClusterSettings::SetFile(NodeId self, SettingTexts file) {
  std::unique_lock lock(mutex_);
  self_ = self;
  file_ = std::move(file);
  Publish(std::move(lock));
}

void ClusterSettings::SetStored(std::shared_ptr<const StoredSettings> stored) {
  std::unique_lock lock(mutex_);
  if (stored == stored_ || (stored != nullptr && stored_ != nullptr && *stored == *stored_)) return;
  stored_ = std::move(stored);
  Publish(std::move(lock));
}

void ClusterSettings::Publish(std::unique_lock<std::mutex> lock) {
  for (const ClusterSettingRow& row : ClusterSettingRows()) {
    const auto at = static_cast<size_t>(row.id);
    if (stored_ != nullptr) {
      texts_[at] = stored_->ValueOn(self_, file_, row);
    } else {
      const auto given = file_.find(row.name);
      texts_[at] = given != file_.end() ? given->second : std::string(DefaultTextOf(row));
    }
    numbers_[at].store(NumberIn(row, texts_[at]));
  }
  const std::vector<Subscription::weak_type> listeners = listeners_;
  lock.unlock();
  for (const Subscription::weak_type& each : listeners)
    if (const Subscription listener = each.lock()) (*listener)();
}

}  // namespace varve::server
