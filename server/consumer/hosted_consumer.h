// HostedConsumer: a member of a consumer group that a broker runs for a client of ConsumeGroup.
#ifndef VARVE_SERVER_CONSUMER_HOSTED_CONSUMER_H_
#define VARVE_SERVER_CONSUMER_HOSTED_CONSUMER_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/consumer/consumer_context.h"
#include "server/consumer/hosted_member.h"
#include "server/consumer/position_finder.h"
#include "server/consumer/record_fetcher.h"
#include "server/consumer/reply_window.h"
#include "server/consumer/subscription_state.h"

namespace varve::server {

// The client's side of a HostedConsumer. It must not destroy the consumer within these calls.
class ConsumerSink {
 public:
  virtual ~ConsumerSink() = default;
  // Unless `problem` is OK, it is the gap of a reply with an id, and the warning of any other.
  // `records` are the reply's fields of that name, already serialised.
  virtual void Send(v1::ConsumeGroupReply reply, const absl::Status& problem,
                    std::string records) = 0;
  // Whether enough replies wait for the connection. HostedConsumer::Deliver must follow when that
  // changes.
  [[nodiscard]] virtual bool IsBackedUp() const = 0;
  // The last call.
  virtual void Finished(const absl::Status& status) = 0;
};

// It uses the unary calls that any client could use, at the leaders and the coordinator and in the
// client's name, and stores nothing (docs/internals/groups.md). It is confined to `parts.home`.
class HostedConsumer final : HostedMember::Events, PositionFinder::Events, RecordFetcher::Events {
 public:
  // Admits the call and joins the group. `session` is random. `sink` must outlive the result.
  static absl::StatusOr<std::unique_ptr<HostedConsumer>> Open(ConsumerParts parts,
                                                              RequestContext caller,
                                                              v1::ConsumeGroupOpen options,
                                                              uint64_t session, ConsumerSink& sink);

  // Takes the reports, pauses and seeks of a request. After an error, the caller must call Close.
  absl::Status Handle(const v1::ConsumeGroupRequest& request);
  void Deliver();
  // Ends the call if the client has lost its login, or a right that it has used.
  void CheckRights();
  // Sends no more records, waits up to `patience` for the open replies, and then calls Close.
  void Drain(const absl::Status& why, Nanos patience);
  // Commits what has been reported, leaves the group and finishes, all within a few seconds. The
  // first error stands. With OK, it first waits for pending seeks, and the call ends with the
  // outcome of the commit.
  void Close(const absl::Status& why);

 private:
  enum class Phase : uint8_t { kRunning, kDraining, kClosing, kFinished };

  HostedConsumer(ConsumerParts parts, RequestContext caller, v1::ConsumeGroupOpen options,
                 uint64_t session, ConsumerSink& sink, MemoryPermit memory);

  void OnAssignment(const std::vector<HeldRef>& added) override;
  void OnRevoked(const HeldRef& partition) override;
  void OnHeartbeat() override { Deliver(); }
  void OnCommitted() override { start_alarm_.Set(context_.Now()); }
  void OnMemberFailed(const absl::Status& why) override { Close(why); }
  void OnClosed(const absl::Status& commit) override;
  void OnPosition(const HeldRef& partition, LogPosition position, const absl::Status& gap) override;
  void OnSought(const HeldRef& partition, LogPosition position, bool in_log) override;
  void OnReadFailed(const absl::Status& why) override;
  [[nodiscard]] bool WantsRecords() const override;
  void OnFetched() override { Deliver(); }
  void OnOffsetGone(const HeldRef& partition, int64_t offset, const absl::Status& why) override;

  void Tick();
  void WarnOfMissingTopics();
  absl::Status Seek(const v1::ConsumeGroupSeek& seek);
  void AnswerSeek(const HeldRef& partition, LogPosition position, bool in_log);
  void RefuseSeek(const std::string& topic, uint32_t partition, Reason reason,
                  std::string_view why);
  void StartCommittedPartitions();
  void SendAssignment();
  void SendPart(FetchedPart part);
  // Nothing more of the partition is going to be read.
  void SendLastReplies(const HeldRef& partition);
  void Send(v1::ConsumeGroupReply reply, const absl::Status& problem = {},
            std::string records = {});
  [[nodiscard]] absl::Status Authorize(Resource::Kind kind, const std::string& name) const;

  ConsumerSink& sink_;
  const MemoryPermit memory_;
  ConsumerContext context_;
  SubscriptionState subscription_;
  ReplyWindow window_;
  HostedMember member_;
  PositionFinder finder_;
  RecordFetcher fetcher_;
  ConsumerAlarm deliver_alarm_;
  ConsumerAlarm commit_alarm_;
  ConsumerAlarm start_alarm_;
  ConsumerAlarm topics_alarm_;
  std::vector<std::pair<HeldRef, LogPosition>> starting_;  // found, but not announced
  Phase phase_ = Phase::kRunning;
  absl::Status status_;
  MonoTime last_sent_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_HOSTED_CONSUMER_H_
