// FollowedTopic: finds the partitions that are added to a topic after a reader was assigned to it.
#ifndef VARVE_CLIENT_CONSUMER_FOLLOWED_TOPIC_H_
#define VARVE_CLIENT_CONSUMER_FOLLOWED_TOPIC_H_

#include <cstdint>
#include <string>
#include <vector>

#include "client/core/metadata.h"
#include "varve/reader.h"

namespace varve::client {

// Remembers how many partitions of one topic are assigned. Pure and not thread-safe.
class FollowedTopic {
 public:
  // The reader refreshes the topic's metadata at this interval.
  static constexpr Nanos kInterval = 3 * kSecond;

  FollowedTopic(const TopicInfo& topic, StartPosition from)
      : name_(topic.name), id_(topic.id), from_(from) {}

  [[nodiscard]] const std::string& name() const { return name_; }

  // Returns the partitions that no earlier call returned. Those of the first call begin at `from`.
  // Later ones hold only records written since, so they begin at their start, unless `from` is a
  // time.
  std::vector<Assignment> TakeNewPartitions(const TopicInfo& topic) {
    std::vector<Assignment> added;
    if (topic.id != id_) return added;
    for (; assigned_ < topic.leaders.size(); ++assigned_)
      added.push_back({{name_, assigned_}, from_});
    if (!from_.is_time()) from_ = StartPosition::Start();
    return added;
  }

 private:
  const std::string name_;
  const std::string id_;
  StartPosition from_;
  uint32_t assigned_ = 0;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_FOLLOWED_TOPIC_H_
