// GroupDeadLetters: what a coordinator stores about the dead letters of a group.
#ifndef VARVE_SERVER_GROUPS_GROUP_DEAD_LETTERS_H_
#define VARVE_SERVER_GROUPS_GROUP_DEAD_LETTERS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace varve::server {

// Marks a member as Run or Transform of a client library. See ManagedLoop in group.proto.
struct ManagedLoop {
  std::string dead_letter_topic;  // empty: none
  bool operator==(const ManagedLoop&) const = default;
};

// It is stored from feature level 13, and outlives the members.
struct GroupDeadLetters {
  static constexpr size_t kMaxTopics = 16;

  // Returns whether `topics` has changed.
  bool NoteLoop(const ManagedLoop& loop);

  uint64_t count = 0;                 // of the letters whose records the group has committed
  std::vector<std::string> topics;    // that its loops have named, the latest one last
  bool last_member_was_loop = false;  // when the group last became empty
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_DEAD_LETTERS_H_
