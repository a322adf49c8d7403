// FetchSession: the partitions of one connection's incremental fetches (KIP-227).
#ifndef VARVE_SERVER_LISTENERS_KAFKA_FETCH_SESSION_H_
#define VARVE_SERVER_LISTENERS_KAFKA_FETCH_SESSION_H_

#include <array>
#include <cstdint>
#include <list>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "server/api/gate.h"
#include "server/kafka_protocol/wire/fetch.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// A connection has at most one session, which ends with it, so no client can displace another's.
// The connection owns it and uses it on its executor.
class FetchSession {
 public:
  static constexpr size_t kMaxPartitions = 100'000;

  // Opens, closes or continues the session. An incremental request then lists all its partitions.
  // After an error, the client starts again with a full request.
  ErrorCode Expand(const Call& call, wire::FetchRequest* request);
  // `response` has the partitions of the expanded request, in order. Removes those of which the
  // client knows everything.
  void Reduce(wire::FetchResponse* response);

 private:
  using Key = std::tuple<int32_t, TopicId, std::string>;
  struct Member {
    const Key* key;
    wire::FetchRequest::FetchPartition asked;
    // The high watermark, last stable offset and log start that the client was told last.
    std::array<int64_t, 3> told = {-1, -1, -1};
  };

  // Returns false if the session is too large, or finds no memory.
  bool Update(const Call& call, const wire::FetchRequest& request);
  void Close();
  static bool Tell(const wire::FetchResponse::PartitionData& data, Member* member);

  int32_t id_ = 0;  // 0: there is no session.
  int32_t last_id_ = 0;
  int32_t epoch_ = 0;  // of the newest request
  bool uses_topic_ids_ = false;
  std::list<Member> members_;  // in the order of reading
  std::map<Key, std::list<Member>::iterator> index_;
  size_t bytes_ = 0;
  MemoryPermit memory_;
};

// A consumer without leader epochs that is beyond the end of a restored log can only be told
// OFFSET_OUT_OF_RANGE. With the usual reset policy it then asks for the latest offset, and would
// skip all that was written since the restore. So ListOffsets answers with the first new offset,
// until the connection has fetched from the partition again.
struct RestoredEnds {
  std::map<std::pair<std::string, int32_t>, int64_t> offsets;  // by topic and partition
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_FETCH_SESSION_H_
