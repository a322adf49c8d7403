// GroupSubscription: the topics that a member asks for, and which of them do not exist.
#ifndef VARVE_CLIENT_CONSUMER_GROUP_SUBSCRIPTION_H_
#define VARVE_CLIENT_CONSUMER_GROUP_SUBSCRIPTION_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace varve::client {

// Pure and not thread-safe.
class GroupSubscription {
 public:
  struct Topics {
    // Each name with the time in ms at which Subscribe added it; 0: the member joined with it.
    std::map<std::string, int64_t> names;
    std::string pattern;
    int64_t pattern_since_ms = 0;
    uint64_t version = 0;  // 0: the first subscription
  };

  GroupSubscription(const std::vector<std::string>& names, std::string pattern) {
    for (const std::string& name : names) wanted_.names[name] = 0;
    wanted_.pattern = std::move(pattern);
    accepted_ = wanted_;
  }

  [[nodiscard]] const Topics& wanted() const { return wanted_; }
  [[nodiscard]] bool pending() const { return wanted_.version != accepted_.version; }
  // Since when the member has asked for the topic; 0: since it joined.
  [[nodiscard]] int64_t SinceMs(const std::string& topic) const {
    const auto named = wanted_.names.find(topic);
    return named != wanted_.names.end() ? named->second : wanted_.pattern_since_ms;
  }

  void Change(const std::vector<std::string>& names, const std::string& pattern, int64_t now_ms) {
    Topics next{{},
                pattern,
                pattern == wanted_.pattern ? wanted_.pattern_since_ms : now_ms,
                wanted_.version + 1};
    for (const std::string& name : names)
      next.names[name] = wanted_.names.contains(name) ? SinceMs(name) : now_ms;
    wanted_ = std::move(next);
  }
  void OnAccepted(uint64_t version) {
    if (version == wanted_.version) accepted_ = wanted_;
  }
  // The group has refused a heartbeat with this version. False if a change cannot be the cause.
  bool OnRefused(uint64_t version) {
    if (version != wanted_.version) return true;
    if (!pending()) return false;
    accepted_.version = version + 1;
    wanted_ = accepted_;
    return true;
  }

  // The names to look up: those that are missing or were never checked, or with `all` every one.
  // A topic exists if the member holds one of its partitions, and is checked again once it does
  // not.
  std::vector<std::string> ToCheck(const std::set<std::string>& held, bool all) {
    std::erase_if(exists_, [&](const auto& one) {
      return held.contains(one.first) || !wanted_.names.contains(one.first);
    });
    std::vector<std::string> names;
    for (const auto& [name, since] : wanted_.names) {
      const auto known = exists_.find(name);
      if (!held.contains(name) && (all || known == exists_.end() || !known->second))
        names.push_back(name);
    }
    return names;
  }
  // True if the topic is missing and that is news.
  bool OnChecked(const std::string& name, bool exists) {
    return std::exchange(exists_.try_emplace(name, true).first->second, exists) && !exists;
  }
  [[nodiscard]] std::vector<std::string> Missing(const std::set<std::string>& held) const {
    std::vector<std::string> names;
    for (const auto& [name, exists] : exists_)
      if (!exists && wanted_.names.contains(name) && !held.contains(name)) names.push_back(name);
    return names;
  }

 private:
  Topics wanted_;
  Topics accepted_;
  std::map<std::string, bool> exists_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_GROUP_SUBSCRIPTION_H_
