// QueueConsumerCore: keeps one Consume stream open, at whichever broker answers.
#ifndef VARVE_CLIENT_QUEUE_QUEUE_CONSUMER_CORE_H_
#define VARVE_CLIENT_QUEUE_QUEUE_CONSUMER_CORE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/core/client_core.h"
#include "client/core/loop_control.h"
#include "client/queue/queue_inbox.h"
#include "client/queue/settlement_batcher.h"
#include "client_wire/queue.pb.h"
#include "varve/queue.h"

namespace varve::client {

std::vector<std::string> DeliveryReceipts(const std::vector<QueueDelivery>& deliveries);

// Except for the constructor, the accessors and NoteStarted, use it on the client's executor.
// Its tasks and its stream hold it weakly.
class QueueConsumerCore : public std::enable_shared_from_this<QueueConsumerCore> {
 public:
  using Done = std::function<void(Status)>;

  QueueConsumerCore(std::shared_ptr<ClientCore> client, QueueConsumerOptions options)
      : client_(std::move(client)), options_(std::move(options)) {}

  ClientCore& client() { return *client_; }
  const std::shared_ptr<ClientCore>& shared_client() { return client_; }
  [[nodiscard]] const QueueConsumerOptions& options() const { return options_; }
  LoopControl& loop() { return loop_; }
  QueueInbox& inbox() { return inbox_; }
  CallbackGate& callbacks() { return *callbacks_; }

  // `opened` runs when the first stream is open, or when the consumer has given up. After
  // request_timeout it gets OK, and the consumer keeps trying.
  void Start(Done opened);
  // Tells the broker that the program gets these deliveries, so that they count as attempts if it
  // crashes. From now on, failed outputs concern them. For a message that may have caused a crash
  // before, it waits for the broker's reply.
  void NoteStarted(const std::vector<QueueDelivery>& deliveries);
  // Returns the unsettled deliveries that the program has got, and lets them use up no attempt.
  void ReleaseStarted();
  // `done` gets the first error.
  void Settle(std::vector<std::string> receipts, const QueueSettlement& settlement, Done done);
  // The same, but an acknowledgement first waits for what the client has sent, and becomes
  // `release` if some of that has failed.
  void SettleAfterOutputs(std::vector<std::string> receipts, const QueueSettlement& settlement,
                          Done done,
                          const QueueSettlement& release = {QueueSettlement::Action::kRelease});
  // `done` runs when the acknowledgements so far no longer wait for outputs.
  void AfterAcknowledgements(Done done);
  // `done` may be empty. It runs when the broker has ended the stream.
  void Close(Done done);

 private:
  class Listener;
  struct Acknowledgement {
    std::vector<std::string> receipts;
    QueueSettlement settlement;
    Done done;
    QueueSettlement release = {};
  };

  void AwaitOutputs();
  void AcknowledgeOrRelease(Acknowledgement one);
  void FailAcknowledgements(const Status& why);
  void OpenInBackground();
  void OnOpened();
  void FindBroker();
  void Open(const std::string& broker);
  void OnReply(wire::ConsumeQueueReply& reply);
  void OnStreamEnd(const Status& why);
  bool HasLostBroker();
  void ProbeBroker();
  void Tick();
  void ReportStarts(Done done);
  void ReportFullPrefetch();
  void Write(const wire::ConsumeQueueRequest& request);
  void RunAfter(Nanos delay, void (QueueConsumerCore::*step)());

  const std::shared_ptr<ClientCore> client_;
  const QueueConsumerOptions options_;
  QueueInbox inbox_;
  DeliveryWatches watches_{client_->outputs()};
  LoopControl loop_;
  const std::shared_ptr<CallbackGate> callbacks_ = std::make_shared<CallbackGate>();

  std::mutex starts_mutex_;
  std::vector<std::string> unreported_starts_;  // receipts

  std::string broker_;  // of the current or last stream
  std::shared_ptr<RpcStream> stream_;
  uint64_t attempt_ = 0;  // Timers and stream events of earlier attempts are ignored.
  uint32_t failures_ = 0;
  uint32_t node_ = 0;  // of that broker
  bool only_broker_ = false;
  MonoTime last_reply_;
  MonoTime last_probe_answer_;
  size_t probes_ = 0;
  std::optional<MonoTime> failing_since_;
  Status last_failure_;
  bool was_registered_ = false;
  bool registered_ = false;     // The current stream is open.
  std::set<std::string> held_;  // receipts of the current stream that are not settled
  MonoTime last_activity_;      // the last delivery or settlement
  Nanos reported_standstill_ = 0;
  SettlementBatcher settlements_{[this](const auto& request) { Write(request); }};
  std::vector<Acknowledgement> acknowledgements_;       // They wait for outputs.
  std::vector<Acknowledgement> next_acknowledgements_;  // They came during that wait.
  bool reported_failed_output_ = false;                 // since the last acknowledgement
  Done opened_;                                         // empty once it has run
  Done closed_;
  bool closing_ = false;
};

// What QueueConsumer::Close does once no Run uses the consumer. Any thread may call it.
void CloseQueueConsumer(std::shared_ptr<QueueConsumerCore> core);

}  // namespace varve::client

#endif  // VARVE_CLIENT_QUEUE_QUEUE_CONSUMER_CORE_H_
