// A QueueCore on a log and a store in memory, and a broker's session that talks to it.
#ifndef VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_HOST_H_
#define VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_HOST_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/queues/core/commands/queue_core.h"

namespace varve::server::queues {

class QueueHost {
 public:
  QueueHost() { Restart(); }

  // A new leader takes over from the stored state.
  void Restart();
  void Receive(pb::QueueSessionRequest request) { core_->Receive(std::move(request), times); }
  // Runs one cycle. Without `commit`, its batch is lost and a new leader takes over.
  void Cycle(bool commit = true);
  // Runs cycles until the core has nothing to do.
  void Settle();
  // Moves the clocks, and runs a cycle if the core has asked for one by then.
  void Tick(int64_t ms);
  // Stores a record as if it had been committed.
  void Apply(const std::string& key, const std::optional<std::string>& value);
  [[nodiscard]] size_t CountKeys(char kind) const;
  [[nodiscard]] uint64_t LiveBytes() const;
  QueueCore& core() { return *core_; }
  // The bodies in each shared chunk.
  [[nodiscard]] std::vector<std::vector<std::string>> SharedBodies() const;

  QueueTimes times{MonoTime{kSecond}, WallTime{1'700'000'000'000}};
  absl::Status room;
  std::set<std::string> damaged;               // the keys of chunks that cannot be read
  std::set<std::string> lost;                  // and of those that no replica has
  std::map<std::string, std::string> records;  // what compaction would leave of the log
  std::map<uint64_t, std::vector<pb::QueueSessionEvents>> events;  // by session
  std::map<std::string_view, uint64_t> drops;  // committed, by the name of their reason
  size_t batches = 0;
  size_t rows_read = 0;

 private:
  void Read(StoreRead read);

  std::map<std::string, std::string> store_;
  std::unique_ptr<QueueCore> core_;
};

// Follows the session protocol: it attaches again after an error and resends what is unanswered.
class TestSession {
 public:
  TestSession(QueueHost& host, uint64_t id, uint32_t node = 0);

  // Sends commands without running the host, and returns the last sequence.
  uint64_t Send(std::vector<pb::QueueCommand> commands);
  // Runs the host and takes its events until there are no more.
  void Sync();
  // Send and Sync. The reply is empty if there is none.
  pb::QueueReply Call(pb::QueueCommand command);
  // Loses the events that are under way, and attaches again.
  void Reattach();

  std::map<uint64_t, pb::QueueReply> replies;
  std::vector<pb::QueueDelivery> deliveries;
  std::vector<pb::QueueConsumerNotice> notices;
  std::vector<pb::QueueDeadLetter> dead_letters;
  std::vector<pb::QueueDeleted> deleted;
  bool ended = false;
  bool blocked = false;

 private:
  pb::QueueSessionRequest NewRequest();
  void Take(const pb::QueueSessionEvents& events);

  QueueHost& host_;
  const uint64_t id_;
  const uint32_t node_;
  const int64_t started_ms_;
  uint64_t link_ = 0;
  uint64_t number_ = 0;
  uint64_t sequence_ = 0;
  bool resume_ = false;
  std::map<uint64_t, pb::QueueCommand> unanswered_;
  std::set<std::pair<uint64_t, uint64_t>> held_;  // queue and message; not those being settled
};

// Parse protobuf's text format.
pb::QueueCommand CommandFrom(const std::string& text);
pb::QueueMessage MessageFrom(const std::string& text);

using TestArguments =
    std::vector<std::pair<std::string, std::string>>;  // values as FieldValue text
pb::QueueCommand DeclareOf(const std::string& queue, const TestArguments& arguments = {});
// Replaces all policies by one, whose other fields are in text format. No keys: by none.
pb::QueueCommand PolicyOf(uint64_t version, const TestArguments& keys,
                          const std::string& fields = "name: 'p'");
pb::QueueCommand PublishOf(const std::string& queue, const std::string& body,
                           const std::string& properties = "", int64_t delay_ms = 0);
// Appends the commands with which a broker sends the message of `publish` to several queues.
void AddFanOut(pb::QueueCommand publish, const std::vector<std::string>& queues,
               std::vector<pb::QueueCommand>* commands);
pb::QueueCommand SettleOf(uint64_t queue, uint64_t id, pb::QueueSettle::Outcome outcome);
pb::QueueCommand CreditOf(uint64_t consumer, uint32_t messages, bool drain = false);
std::string BodyOf(const pb::QueueDelivery& delivery);
inline Reason ReasonIn(const pb::QueueReply& reply) {
  return ReasonOf(FromQueueError(reply.error()));
}

}  // namespace varve::server::queues

#endif  // VARVE_TESTS_SERVER_QUEUES_CORE_QUEUE_HOST_H_
