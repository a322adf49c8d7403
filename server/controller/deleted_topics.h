// DeletedTopics: the leader epochs that recently deleted topics had reached.
#ifndef VARVE_SERVER_CONTROLLER_DELETED_TOPICS_H_
#define VARVE_SERVER_CONTROLLER_DELETED_TOPICS_H_

#include <cstddef>
#include <list>
#include <map>
#include <string>
#include <string_view>

#include "server/cluster/cluster_view.h"
#include "server/cluster/topic_entry.h"

namespace varve::server {

// Kafka clients that keep running know a topic by its name. They notice a new topic of that name
// only if its leader epochs exceed the old ones (KIP-320). Every broker notes each deletion in
// memory, because it may be the controller when the name is used again. Not thread-safe.
class DeletedTopics {
 public:
  // Beyond this many names, the earliest deletion is forgotten.
  static constexpr size_t kMaxNames = 10'000;

  // Call it while `view` still knows the topic's leaders.
  void Note(const TopicEntry& topic, const ClusterView& view);
  // The least term for a new partition of a topic with this name, or 0 if any term will do.
  [[nodiscard]] Term FirstTermFor(std::string_view name) const;

 private:
  struct Deletion {
    std::string name;
    Term first_free_term;
  };

  std::list<Deletion> deletions_;                                      // the earliest first
  std::map<std::string_view, std::list<Deletion>::iterator> by_name_;  // views of `deletions_`
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_DELETED_TOPICS_H_
