// FetchPositions: where one connection has read each partition.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_FETCH_POSITIONS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_FETCH_POSITIONS_H_

#include <cstddef>
#include <map>
#include <optional>
#include <vector>

#include "server/api/messages.h"

namespace varve::server::kafka {

// It tells the fetches with which a consumer begins or seeks from those that go on. Only the lag of
// groups without a commit depends on that. The connection owns it and uses it on its executor.
class FetchPositions {
 public:
  // Beyond this number it forgets all positions.
  static constexpr size_t kMaxPartitions = 100'000;

  [[nodiscard]] std::optional<FetchPartition::Jump> JumpOf(TopicId topic,
                                                           const FetchPartition& asked) const {
    const auto known = topics_.find(topic);
    if (known == topics_.end() || asked.partition.value() >= known->second.size())
      return FetchPartition::Jump{};
    const Position& last = known->second[asked.partition.value()];
    if (last.asked <= asked.offset && asked.offset <= last.next) return std::nullopt;
    return FetchPartition::Jump{last.jumped};
  }

  // After a successful read, which has ended at `next`.
  void Note(TopicId topic, const FetchPartition& asked, Offset next) {
    if (size_ > kMaxPartitions) *this = {};
    std::vector<Position>& partitions = topics_[topic];
    const size_t index = asked.partition.value();
    if (index >= partitions.size()) {
      size_ += index + 1 - partitions.size();
      partitions.resize(index + 1);
    }
    Position& position = partitions[index];
    position = {asked.offset, next, asked.jump ? asked.offset : position.jumped};
  }

 private:
  struct Position {
    Offset asked = Offset(-1);
    Offset next = Offset(-1);
    Offset jumped = Offset(-1);
  };

  std::map<TopicId, std::vector<Position>> topics_;
  size_t size_ = 0;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_FETCH_POSITIONS_H_
