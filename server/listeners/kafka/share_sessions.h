// ShareSessions: the partitions that each member of a share group reads from this broker.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_SHARE_SESSIONS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_SHARE_SESSIONS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/topic_partition.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// Unlike a fetch session, a share session belongs to the listener, because a member may send its
// acknowledgements on a second connection. It ends with the connection that opened it, and the
// member's records are then released. Thread-safe.
class ShareSessions {
 public:
  static constexpr size_t kMaxSessions = 20'000;
  static constexpr int32_t kOpeningEpoch = 0;
  static constexpr int32_t kClosingEpoch = -1;
  using Key = std::pair<std::string, std::string>;  // the group and the member

  struct Step {
    ErrorCode error = ErrorCode::NONE;
    std::string message = {};
    // The session's partitions after the request. Each call begins with another one.
    std::vector<TopicPartition> partitions = {};
  };
  // Opens, continues or closes the session, as `epoch` says. The caller releases the records of a
  // closed one.
  Step Advance(Call& call, const Key& key, int32_t epoch, const std::vector<TopicPartition>& added,
               const std::vector<TopicPartition>& forgotten);

 private:
  struct Connection;
  struct Member {
    int32_t next_epoch = kOpeningEpoch;
    std::set<TopicPartition> partitions;
    const Connection* connection = nullptr;
    MonoTime used_at;
    MemoryPermit memory;
  };
  Step Open(const Call& call, const Key& key, Connection& connection);
  Step Update(const Call& call, const Key& key, const std::vector<TopicPartition>& added,
              const std::vector<TopicPartition>& forgotten);
  void OnDisconnect(const Connection& connection);

  std::mutex mutex_;
  std::map<Key, Member> members_;
  MonoTime next_sweep_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_SHARE_SESSIONS_H_
