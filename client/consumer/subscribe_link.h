// SubscribeLink: one subscribe stream to one broker.
#ifndef VARVE_CLIENT_CONSUMER_SUBSCRIBE_LINK_H_
#define VARVE_CLIENT_CONSUMER_SUBSCRIBE_LINK_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "client/consumer/reader_inbox.h"
#include "client/core/client_core.h"
#include "varve/reader.h"

namespace varve::client::wire {
class Position;
class SubscribeOpened;
class SubscribePartition;
class SubscribeReply;
enum Isolation : int;
}  // namespace varve::client::wire

namespace varve::client {

class SubscribeLink;

// A partition that is read. Belongs to the executor.
struct Subscription {
  TopicPartition partition;
  // The topic that the offsets belong to. Empty until a broker opens the partition, unless the
  // caller supplied it.
  std::string topic_id;
  bool topic_deleted = false;  // the failure was queued for the application
  ReadEpoch epoch = 0;
  StartPosition from;         // where to begin, until next_offset is known
  int64_t next_offset = -1;   // of the stream: ahead of what was polled
  uint32_t leader_epoch = 0;  // belongs to it
  SubscribeLink* link = nullptr;
  uint32_t handle = 0;      // on `link`
  uint64_t generation = 0;  // of the newest seek on this handle
  uint32_t failures = 0;    // since data last came
  bool waiting = false;     // for a leader or the end of a pause
  bool ended = false;       // until a seek or a refetch
  bool paused = false;

  [[nodiscard]] StartPosition Resume() const {
    return next_offset >= 0 ? StartPosition::Offset(next_offset, leader_epoch) : from;
  }
  [[nodiscard]] bool SeeksTimestamp() const { return Resume().kind == StartPosition::Kind::kTime; }
  // A paused partition stays on its link, but looks for a new one only to learn where it begins.
  [[nodiscard]] bool NeedsLink() const {
    return !ended && !(paused && Resume().kind == StartPosition::Kind::kOffset);
  }
};

// What a link tells the reader; all on the executor.
class SubscribeLinkOwner {
 public:
  virtual ~SubscribeLinkOwner() = default;
  // Something of the newest generation. `log_start` is -1 where the message has none.
  virtual void OnReceived(SubscribeLink& link, Subscription& subscription, InboxItem item,
                          int64_t high_watermark, int64_t log_start) = 0;
  // Something older, whose credit goes back at once.
  virtual void OnStale(SubscribeLink& link, int64_t bytes, int64_t records) = 0;
  // The broker sends no more for it; the subscription has left the link.
  virtual void OnEnded(Subscription& subscription, const Status& status) = 0;
  // The stream is over; `left` have left the link.
  virtual void OnClosed(SubscribeLink& link, const Status& status,
                        const std::vector<Subscription*>& left) = 0;
};

// Belongs to the executor of `core`. The owner outlives it, or calls Abandon first.
class SubscribeLink : public std::enable_shared_from_this<SubscribeLink> {
 public:
  SubscribeLink(ClientCore& core, std::string address, ReadIsolation isolation,
                SubscribeLinkOwner* owner);

  // Opens the stream with the initial credit.
  void Start(Subscription& first, int64_t credit_bytes, int64_t credit_records,
             uint32_t message_bytes);
  void Add(Subscription& subscription);
  void Seek(Subscription& subscription);
  void Remove(Subscription& subscription);
  // Counts credit that came back; sends it when it is worth a message.
  void ReturnCredit(int64_t bytes, int64_t records, int64_t window_bytes, int64_t window_records);
  // Ends the stream; the owner hears nothing more.
  void Abandon();
  // Ends the stream as if the broker had: the owner gets back what is on it.
  void GiveUp(const Status& why);
  [[nodiscard]] const std::string& address() const { return address_; }
  [[nodiscard]] const std::map<uint32_t, Subscription*>& subscriptions() const {
    return subscriptions_;
  }
  // How long the broker has said nothing, which it may because there is nothing to say.
  [[nodiscard]] Nanos Silence() const { return core_.Now() - heard_; }
  // How often the cluster was asked about this silence; the reader's to count.
  uint32_t questions = 0;
  bool question_under_way = false;

  [[nodiscard]] static bool IsQuick(const wire::SubscribeReply& reply);
  void OnMessage(wire::SubscribeReply& reply);
  void OnClosed(const Status& status);

 private:
  void Enter(Subscription& subscription, wire::SubscribePartition* message);
  Subscription* Find(uint32_t handle);
  void OnOpened(const wire::SubscribeOpened& opened);
  void OnData(wire::SubscribeReply& reply);
  void OnEnd(const wire::SubscribeReply& reply);
  // SubscribeOpened or SubscribeProgress: where the stream is.
  template <class News>
  void OnNews(const News& news);

  ClientCore& core_;
  const std::string address_;
  const ReadIsolation isolation_;
  SubscribeLinkOwner* owner_;  // null once abandoned or closed
  std::shared_ptr<RpcStream> stream_;
  std::map<uint32_t, Subscription*> subscriptions_;  // by handle
  uint64_t password_generation_ = 0;                 // with which the stream logged in
  uint32_t next_handle_ = 1;
  int64_t returned_bytes_ = 0;
  int64_t returned_records_ = 0;
  MonoTime heard_;
};

// Where reading begins, as the wire says it.
void ToWire(const StartPosition& from, wire::Position* to);
// Makes a broker that does not know this kind of position answer UNSUPPORTED_FEATURE.
template <class Request>
void RequireFeatureOf(const StartPosition& position, Request& request) {
  if (position.kind == StartPosition::Kind::kTime && request.required_features().empty())
    request.add_required_features("timestamp_lookup");
}
wire::Isolation ToWire(ReadIsolation isolation);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_SUBSCRIBE_LINK_H_
