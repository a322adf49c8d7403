// TopicAppender: appends the messages that reach an exchange varve.topic.NAME.
#ifndef VARVE_SERVER_QUEUES_SERVICE_TOPIC_APPENDER_H_
#define VARVE_SERVER_QUEUES_SERVICE_TOPIC_APPENDER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "server/cluster/topic_entry.h"
#include "server/queues/service/leader_calls.h"

namespace varve::server::queueing {

class PatientPublisher;

// Confined to its shard. Each partition has an idempotent producer with one batch in
// flight, so a message is appended once and in order, also across a leader change.
class TopicAppender {
 public:
  TopicAppender(const ServiceParts& parts, LeaderCalls& calls) : parts_(parts), calls_(calls) {}

  // `key` picks the partition as Kafka's producers do. `done` runs when the record is committed,
  // and never within the call. Without a `publisher`, a full disk refuses the message.
  void Append(const TopicRef& topic, const std::string& key,
              std::shared_ptr<const pb::QueuePublish> publish,
              std::shared_ptr<PatientPublisher> publisher, StatusDone done);
  void Tick();

 private:
  struct Waiting {
    std::shared_ptr<const pb::QueuePublish> publish;
    MonoTime since;
    bool has_key = false;
    std::shared_ptr<PatientPublisher> publisher;
    StatusDone done;  // null once the message has its outcome
    bool blocked = false;
    void Answer(const absl::Status& status);
  };
  struct Producer {
    TopicRef topic;
    uint32_t partition = 0;
    std::optional<int64_t> id;
    int32_t next_sequence = 0;
    std::deque<Waiting> waiting;
    size_t batch = 0;  // the first messages, if they were sent with `next_sequence`
    bool busy = false;
    MonoTime used;
  };
  void Continue(Producer& producer);
  void TakeId(Producer& producer);
  void SendBatch(Producer& producer);
  void AwaitSpace(Producer& producer, const absl::Status& why);
  void Finish(Producer& producer, size_t count, const absl::Status& status);

  const ServiceParts& parts_;
  LeaderCalls& calls_;
  std::map<GroupId, Producer> producers_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_TOPIC_APPENDER_H_
