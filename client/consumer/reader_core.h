// ReaderCore: what a Reader does behind its handle.
#ifndef VARVE_CLIENT_CONSUMER_READER_CORE_H_
#define VARVE_CLIENT_CONSUMER_READER_CORE_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/consumer/followed_topic.h"
#include "client/consumer/reader_inbox.h"
#include "client/consumer/subscribe_link.h"
#include "client/core/client_core.h"
#include "client/core/standstill_watch.h"
#include "varve/reader.h"

namespace varve::client {

// A records callback that has thrown gets its records again after this pause.
inline constexpr Nanos kPauseAfterException = kSecond;

// INVALID_REQUEST unless a reader can start at the position.
Status CheckLogPosition(const LogPosition& position);

// Pollers meet the executor in the inbox. Methods in the first part are thread-safe, all others run
// on the executor. Each subscription is at any time on a link, waiting, or ended.
class ReaderCore : public SubscribeLinkOwner, public WeaklyHeld<ReaderCore> {
 public:
  ReaderCore(std::shared_ptr<ClientCore> core, ReaderOptions options, ReaderHooks hooks);
  // Call once, when owned by a shared_ptr.
  void Start();

  ReaderInbox& inbox() { return *inbox_; }
  const std::shared_ptr<ClientCore>& client() { return core_; }
  void Assign(std::vector<Assignment> assignments);
  void AssignPositions(const std::vector<PartitionPosition>& positions);
  // Assigns all partitions of the topic, and those that it gets until Assign or StopFollowing.
  void AssignTopic(const TopicInfo& topic, StartPosition from);
  void StopFollowing();
  // One partition more, or less, while the others are read on. `from` refers to the topic with
  // this id.
  void Add(const TopicPartition& partition, StartPosition from, std::string topic_id);
  void Remove(const TopicPartition& partition);
  Status Seek(const TopicPartition& partition, StartPosition to);
  Status SeekToPosition(const TopicPartition& partition, const LogPosition& to);
  Status Pause(const std::vector<TopicPartition>& partitions, bool paused);
  Status StopAtEnd(std::optional<std::chrono::milliseconds> timeout);
  Result<Records> Poll(std::chrono::milliseconds timeout);
  Status SetMaxPollRecords(size_t records);
  // Call without locks, just before the application gets the records. Runs the hook.
  void BeforeReturn(const Result<Records>& records);
  CallbackGate& callbacks() { return *callbacks_; }
  void SetCallback(Reader::RecordsCallback callback);
  // Before Start. `call` runs on the executor whenever the inbox has something new.
  void OnReady(std::function<void()> call) { ready_ = std::move(call); }
  // Before Start. A partition then goes on by itself once it has reported deleted records.
  void PassGaps() { passes_gaps_ = true; }
  void Close();
  [[nodiscard]] ReaderStats stats() const;

  void OnReceived(SubscribeLink& link, Subscription& subscription, InboxItem item,
                  int64_t high_watermark, int64_t log_start) override;
  void OnStale(SubscribeLink& link, int64_t bytes, int64_t records) override;
  void OnEnded(Subscription& subscription, const Status& status) override;
  void OnClosed(SubscribeLink& link, const Status& status,
                const std::vector<Subscription*>& left) override;

 private:
  struct Route {  // to one broker
    std::shared_ptr<SubscribeLink> link;
    uint32_t failures = 0;
    MonoTime not_before;
    int64_t held_bytes = 0;  // received and not yet polled: not to be granted again
    int64_t held_records = 0;
  };
  using Subscriptions = std::map<ReadEpoch, std::unique_ptr<Subscription>>;

  // The same for one subscription: nothing happens if its epoch is over by then.
  void AfterFor(Nanos delay, ReadEpoch epoch, std::function<void(ReaderCore&, Subscription&)> task);
  Subscription* Find(ReadEpoch epoch);

  // These three require change_mutex_.
  Status SeekLocked(const TopicPartition& partition, StartPosition to);
  void AssignLocked(std::vector<Assignment> assignments);
  void AddLocked(const Assignment& assignment, std::string topic_id);
  void WatchPartitions(std::weak_ptr<FollowedTopic> topic);

  void Begin(const Assignment& assignment, ReadEpoch epoch, std::string topic_id);
  // `topic_ids` is empty, or has the id that the offset of each assignment refers to.
  void Replace(const std::vector<Assignment>& assignments, const std::vector<ReadEpoch>& epochs,
               const std::vector<std::string>& topic_ids = {});
  // A `topic_id` that is not empty names the topic that the new offset refers to.
  void Restart(const NextStay& stay, const std::string& topic_id = {});
  void OnPaused(const std::vector<ReadEpoch>& epochs, bool paused);
  void SuspendPaused();
  void Refetch(ReadEpoch epoch, const StartPosition& from);
  // Nothing of it is read until a Restart or a Refetch.
  void Detach(Subscription& subscription);
  // Puts a subscription on a link, or waits for what that needs.
  void Attach(Subscription& subscription);
  void SeekLeader(Subscription& subscription);
  // Refreshes the topic's metadata, then fails the subscription if the topic is gone or `refusal`
  // is an error, and attaches it otherwise.
  void LookUpTopic(Subscription& subscription, const Status& refusal);
  void Fail(Subscription& subscription, const Status& status);
  void TakeBack(const std::string& address, int64_t bytes, int64_t records);
  // The inbox calls it on any thread. Only larger amounts are worth waking the executor for.
  void CollectCredit(const std::string& address, ReadCredit credit);
  void RenewStop(const StopRenewal& renewal);
  void DropLinks();
  // Looks now and then whether brokers that have fallen silent still lead.
  void ArmWatch();
  void Watch();
  void AskAbout(const std::shared_ptr<SubscribeLink>& link);
  void OnLeaders(SubscribeLink& link, const TopicInfo& topic);
  void CheckStandstill();
  void Deliver();
  void RunRecordsCallback();

  const ReaderOptions options_;
  const ReaderHooks hooks_;
  const std::shared_ptr<CallbackGate> callbacks_ = std::make_shared<CallbackGate>();
  std::mutex change_mutex_;  // so that the executor hears of changes in the order of the inbox
  std::shared_ptr<FollowedTopic> followed_;  // under change_mutex_; null without AssignTopic
  std::unique_ptr<ReaderInbox> inbox_;
  std::map<std::string, ReadCredit> collected_credit_;  // by broker; under the inbox's lock
  std::function<void()> ready_;
  bool passes_gaps_ = false;
  std::atomic<bool> closed_{false};
  std::atomic<uint64_t> stale_{0}, reconnects_{0};

  // Executor only.
  std::map<std::string, Route> routes_;
  Subscriptions subscriptions_;
  Reader::RecordsCallback callback_;
  bool delivering_ = false;
  bool watching_ = false;
  StandstillWatch standstill_{*core_,
                              [this](Nanos delay) { After(delay, &ReaderCore::CheckStandstill); }};
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_READER_CORE_H_
