// BrokerChoice: the brokers that a client may ask, and which of them it asks first.
#ifndef VARVE_CLIENT_CORE_BROKER_CHOICE_H_
#define VARVE_CLIENT_CORE_BROKER_CHOICE_H_

#include <algorithm>
#include <cstddef>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace varve::client {

// Thread-safe. Holds the bootstrap addresses, of which there is at least one, followed by those
// that the cluster has named. The broker that answered last is asked first. An unresponsive one is
// skipped until it answers again, as long as there is another: a frozen process accepts a request
// and costs its whole timeout. If all others have been unresponsive, only the latest is skipped.
class BrokerChoice {
 public:
  explicit BrokerChoice(std::vector<std::string> bootstrap)
      : bootstrap_count_(bootstrap.size()), addresses_(std::move(bootstrap)) {}

  // All addresses in the order in which to ask them.
  [[nodiscard]] std::vector<std::string> InOrder() const {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> order = addresses_;
    std::rotate(order.begin(), order.begin() + static_cast<ptrdiff_t>(first_), order.end());
    return order;
  }
  [[nodiscard]] bool IsLearnt(const std::string& address) const {
    const std::lock_guard lock(mutex_);
    const size_t index = IndexOf(address);
    return index >= bootstrap_count_ && index < addresses_.size();
  }
  // Whether only one broker is known, perhaps under two addresses.
  [[nodiscard]] bool alone() const {
    const std::lock_guard lock(mutex_);
    return bootstrap_count_ == 1 && cluster_size_ <= 1;
  }

  // Replaces the learnt addresses.
  void Learn(const std::vector<std::string>& cluster) {
    const std::lock_guard lock(mutex_);
    const std::string first = addresses_[first_];
    cluster_size_ = cluster.size();
    addresses_.resize(bootstrap_count_);
    for (const std::string& address : cluster)
      if (IndexOf(address) == addresses_.size()) addresses_.push_back(address);
    first_ = IndexOf(first) % addresses_.size();
    std::erase_if(silent_, [this](const auto& one) { return IndexOf(one) == addresses_.size(); });
  }
  void OnAnswer(const std::string& address) {
    const std::lock_guard lock(mutex_);
    if (const size_t index = IndexOf(address); index < addresses_.size()) first_ = index;
    silent_.erase(address);
  }
  void OnSilence(const std::string& address) {
    const std::lock_guard lock(mutex_);
    if (IndexOf(address) == addresses_.size()) return;
    silent_.insert(address);
    silent_last_ = address;
  }
  // The first broker gave no useful answer.
  void TurnToNext() {
    const std::lock_guard lock(mutex_);
    const size_t count = addresses_.size();
    const auto after = [&](size_t steps) { return addresses_[(first_ + steps) % count]; };
    size_t steps = 1;
    while (steps < count && silent_.contains(after(steps))) ++steps;
    if (steps == count) steps = count > 2 && after(1) == silent_last_ ? 2 : 1;
    first_ = (first_ + steps) % count;
  }

 private:
  [[nodiscard]] size_t IndexOf(const std::string& address) const {
    return static_cast<size_t>(std::ranges::find(addresses_, address) - addresses_.begin());
  }

  const size_t bootstrap_count_;
  mutable std::mutex mutex_;
  std::vector<std::string> addresses_;
  size_t cluster_size_ = 0;
  size_t first_ = 0;
  std::set<std::string> silent_;
  std::string silent_last_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_BROKER_CHOICE_H_
