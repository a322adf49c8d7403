#include "client/admin/record_deletion.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "client/core/admin_call.h"
#include "client_wire/cluster.pb.h"
#include "client_wire/log.pb.h"

namespace varve::client {
namespace {

// Whether nothing was deleted and a repeat may soon succeed, as after an election or a restart.
bool IsPassingRefusal(const Status& status) {
  return status.retryable() && status.outcome() == RequestOutcome::kNotApplied &&
         !HasReason(status, Reason::NO_SPACE);
}

// The callbacks of the pending step own this object.
class RecordDeletion : public std::enable_shared_from_this<RecordDeletion> {
 public:
  RecordDeletion(ClientCore& core, std::shared_ptr<const wire::DeleteRecordsRequest> request,
                 std::function<void(Result<int64_t>)> done)
      : core_(core), request_(std::move(request)), done_(TellOnce(core, std::move(done))) {}

  // The broker that answers the probe is the first that the client asks afterwards.
  void AskAnyBroker() {
    followed_hint_ = false;
    core_.Call(CallKind::kRead, kProbe, std::make_shared<wire::GetFeaturesRequest>(),
               std::make_shared<wire::GetFeaturesReply>(), deadline_,
               [this, self = shared_from_this()](const Status& status, const std::string&) {
                 if (!status.ok()) return done_(WithOutcome(status, RequestOutcome::kNotApplied));
                 core_.Call(CallKind::kWrite, kDelete, request_, reply_, deadline_,
                            std::bind_front(&RecordDeletion::OnReply, self));
               });
  }

 private:
  static constexpr char kProbe[] = "/varve.v1.ClusterService/GetFeatures";
  static constexpr char kDelete[] = "/varve.v1.LogService/DeleteRecords";

  // Each round gives the probe more time, because the leader may merely be slow.
  void FollowHint(const std::string& leader) {
    followed_hint_ = true;
    core_.CallAt(
        leader, kProbe, wire::GetFeaturesRequest(), std::make_shared<wire::GetFeaturesReply>(),
        std::min<Nanos>(TimeLeft(), round_ * kSecond),
        [this, self = shared_from_this()](const Status& status, const std::string& address) {
          if (!status.ok()) return Retry(WithOutcome(status, RequestOutcome::kNotApplied));
          core_.CallAt(address, kDelete, *request_, reply_, TimeLeft(),
                       std::bind_front(&RecordDeletion::OnReply, self));
        });
  }

  void OnReply(const Status& status, const std::string& /*address*/) {
    if (!status.ok()) return IsPassingRefusal(status) ? Retry(status) : done_(status);
    if (reply_->results_size() != 1)
      return done_(Error(Reason::INTERNAL, "the broker's reply is missing a result"));
    const Status outcome = FromWire(reply_->results(0).error());
    if (outcome.ok()) return done_(reply_->results(0).log_start());
    if (!IsPassingRefusal(outcome)) return done_(outcome);
    const std::string leader(outcome.Detail("leader_address"));
    if (leader.empty() || followed_hint_) return Retry(outcome);
    FollowHint(leader);
  }

  void Retry(const Status& failure) {
    const Nanos pause = core_.BackoffFor(round_++);
    if (!failure.retryable() || pause >= TimeLeft()) return done_(failure);
    core_.RunAfter(pause, [self = shared_from_this()] { self->AskAnyBroker(); });
  }

  [[nodiscard]] Nanos TimeLeft() const {
    return std::max<Nanos>(deadline_ - core_.Now(), kMillisecond);
  }

  ClientCore& core_;
  const MonoTime deadline_ = CallDeadline(core_);
  const std::shared_ptr<const wire::DeleteRecordsRequest> request_;
  const std::shared_ptr<wire::DeleteRecordsReply> reply_ =
      std::make_shared<wire::DeleteRecordsReply>();
  const std::function<void(Result<int64_t>)> done_;
  uint32_t round_ = 1;
  bool followed_hint_ = false;  // in this round
};

}  // namespace

void DeleteRecordsAtLeader(ClientCore& core, const TopicPartition& partition,
                           const std::string& topic_id, std::optional<int64_t> before,
                           std::function<void(Result<int64_t>)> done) {
  auto request = std::make_shared<wire::DeleteRecordsRequest>();
  wire::DeleteRecordsItem* item = request->add_items();
  item->set_topic(partition.topic);
  item->set_partition(partition.partition);
  item->set_topic_id(topic_id);
  if (before) {
    item->set_offset(*before);
  } else {
    item->set_high_watermark(true);
  }
  if (Status status = CheckNames(*request); !status.ok())
    return FailCall(core, status, std::move(done));
  std::make_shared<RecordDeletion>(core, std::move(request), std::move(done))->AskAnyBroker();
}

}  // namespace varve::client
