// OnceLanes: lets the threads that store records once share their calls to each leader.
#ifndef VARVE_CLIENT_KEYS_ONCE_LANES_H_
#define VARVE_CLIENT_KEYS_ONCE_LANES_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "client/core/metadata.h"
#include "varve/indexed_topic.h"

namespace varve::client {

// A record goes out at once, unless a call to its leader is unanswered. The records that wait for
// that call then share the next one, which the thread of the first of them makes. Thread-safe.
class OnceLanes {
 public:
  // Returns one result for each record.
  using Call = std::function<std::vector<Result<StoredOnce>>(const std::vector<IdentifiedRecord>&)>;

  // A call that takes longer than `patience` holds up no further records.
  explicit OnceLanes(Nanos patience) : patience_(patience) {}

  void NoteLeaders(std::shared_ptr<const TopicInfo> topic);
  // The outcome is unknown if another thread's call has the record at `deadline`.
  Result<StoredOnce> Send(const IdentifiedRecord& record, MonoTime deadline, const Call& call);

 private:
  struct Batch {
    std::vector<IdentifiedRecord> records;
    std::vector<Result<StoredOnce>> results;  // empty until the call has ended
    std::condition_variable ended;
  };
  struct Lane {
    std::shared_ptr<Batch> open;    // It still takes records.
    const Batch* latest = nullptr;  // whose call is unanswered
    std::condition_variable answered;
  };

  Lane& LaneOf(const IdentifiedRecord& record);

  const Nanos patience_;
  std::mutex mutex_;  // guards the rest
  std::shared_ptr<const TopicInfo> topic_;
  std::map<std::string, Lane> lanes_;  // by the leader's address, which is empty while unknown
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_KEYS_ONCE_LANES_H_
