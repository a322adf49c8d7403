// ProduceLink: one produce stream to one broker, paced by its credits.
#ifndef VARVE_CLIENT_PRODUCER_PRODUCE_LINK_H_
#define VARVE_CLIENT_PRODUCER_PRODUCE_LINK_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "client/core/client_core.h"
#include "client/producer/producer_topic.h"

namespace varve::client::wire {
class ProduceAck;
class ProduceOpened;
class ProduceStreamReply;
}  // namespace varve::client::wire

namespace varve::client {

class ProduceLink;

// What a link tells the producer; all on the executor.
class ProduceLinkOwner {
 public:
  virtual ~ProduceLinkOwner() = default;
  [[nodiscard]] virtual bool HasLittleToSend() const = 0;
  // The batch to send now, built; null when the partition has none any more. It stays with the
  // partition.
  virtual PartitionWindow::Attempt BatchToSend(ProduceLink& link, ProducerPartition& partition) = 0;
  // Follows each BatchToSend: the partition may be enqueued again.
  virtual void OnTurnOver(ProducerPartition& partition) = 0;
  struct Ack {
    Status status;
    int64_t base_offset = -1;
    int64_t append_time_ms = -1;
    bool duplicate = false;  // an earlier attempt had appended it
  };
  virtual void OnAck(ProduceLink& link, ProducerPartition& partition, uint64_t attempt,
                     Ack ack) = 0;
  // A quota holds the partition's batches back.
  virtual void OnThrottled(ProducerPartition& partition) = 0;
  // The broker does not take this topic; nothing was sent.
  virtual void OnRefused(ProducerPartition& partition, const Status& status) = 0;
  // The link takes no more batches; those under way may still be acknowledged. `unsent` go
  // elsewhere.
  virtual void OnMoved(ProduceLink& link, const std::vector<ProducerPartition*>& unsent) = 0;
  // The link is over. `in_flight` names a partition once for each attempt.
  virtual void OnClosed(ProduceLink& link, const Status& status,
                        const std::vector<ProducerPartition*>& in_flight,
                        const std::vector<ProducerPartition*>& unsent) = 0;
};

// Belongs to the executor of `core`. The owner outlives it, or calls Abandon first.
class ProduceLink : public std::enable_shared_from_this<ProduceLink> {
 public:
  // `transactional_id`: of all batches; empty without transactions.
  // `buffer_bytes` is the producer's.
  ProduceLink(ClientCore& core, std::string address, std::string transactional_id,
              size_t buffer_bytes, ProduceLinkOwner* owner);

  void Start();
  // Sends the partition's next batch as soon as the credits allow; in the order of these calls.
  void Enqueue(ProducerPartition& partition);
  // Answers to the batches under way are no longer wanted.
  void Forget(const ProducerPartition& partition);
  // Ends the stream; the owner hears nothing more.
  void Abandon();
  // Ends the stream as if the broker had: the owner gets back what is on it.
  void GiveUp(const Status& why);
  [[nodiscard]] const std::string& address() const { return address_; }
  // The partition whose batch, or whose turn, has waited longest; null when nothing waits.
  [[nodiscard]] const ProducerPartition* Longest() const;
  // How long something has waited without any message of the broker; 0 when nothing waits.
  [[nodiscard]] Nanos Silence() const;
  bool question_under_way = false;  // about the silence; the producer's

  [[nodiscard]] bool IsQuick(const wire::ProduceStreamReply& reply) const;
  void OnMessage(const wire::ProduceStreamReply& reply);
  void OnClosed(const Status& status);

 private:
  struct InFlight {
    ProducerPartition* partition = nullptr;
    uint64_t attempt = 0;
    size_t charged = 0;
  };
  struct Topic {
    uint32_t handle = 0;
    bool opened = false;
    std::vector<ProducerPartition*> waiting;  // for `opened`
  };
  void OnOpened(const wire::ProduceOpened& opened);
  void OnAck(const wire::ProduceAck& ack);
  void OnMoved();
  void BeginWaiting();
  [[nodiscard]] bool IsCongested() const;
  void Pump();
  void Send(ProducerPartition& partition);
  Topic& TopicOf(const ProducerTopic& target);
  std::vector<ProducerPartition*> TakeUnsent();

  ClientCore& core_;
  const std::string address_;
  const std::string transactional_id_;
  const size_t buffer_bytes_;
  ProduceLinkOwner* owner_;  // null once abandoned or closed
  std::shared_ptr<RpcStream> stream_;
  std::map<const ProducerTopic*, Topic> topics_;
  std::deque<ProducerPartition*> ready_;
  std::map<uint64_t, InFlight> in_flight_;  // by request id
  size_t charged_in_flight_ = 0;
  uint64_t next_request_ = 1;
  uint64_t password_generation_ = 0;  // with which the stream logged in
  uint32_t next_handle_ = 1;
  int64_t credit_bytes_ = 0;
  int64_t credit_records_ = 0;
  bool moved_ = false;
  bool pumping_ = false;
  MonoTime waits_since_;  // or since the last message
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_PRODUCE_LINK_H_
