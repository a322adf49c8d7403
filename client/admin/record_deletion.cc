#include "client/admin/record_deletion.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "client/core/admin_call.h"
#include "client_wire/cluster.pb.h"
#include "client_wire/log.pb.h"
#include "common/base/text.h"
#include "common/env/await.h"

namespace varve::client {
namespace {

// Whether nothing was deleted and a repeat may soon succeed, as after an election or a restart.
bool IsPassingRefusal(const Status& status) {
  return status.retryable() && status.outcome() == RequestOutcome::kNotApplied &&
         !HasReason(status, Reason::NO_SPACE);
}

// The callback of the pending step owns this object, and with it the coroutine. Executor only.
class RecordDeletion : public std::enable_shared_from_this<RecordDeletion> {
 public:
  RecordDeletion(ClientCore& core, wire::DeleteRecordsRequest request,
                 std::function<void(Result<int64_t>)> done)
      : core_(core), request_(std::move(request)), done_(TellOnce(core, std::move(done))) {}

  void Start() { work_ = Run(); }

 private:
  static constexpr char kProbe[] = "/varve.v1.ClusterService/GetFeatures";
  static constexpr char kDelete[] = "/varve.v1.LogService/DeleteRecords";

  Async<void> Run() {
    for (uint32_t round = 1;; ++round) {
      const Result<std::string> broker = co_await FindBroker();
      if (!broker.ok()) co_return done_(broker.status());
      Result<int64_t> start = co_await DeleteAt(*broker);
      const std::string leader(start.status().Detail("leader_address"));
      // Each round gives the leader more time to answer, because it may merely be slow.
      if (IsPassingRefusal(start.status()) && !leader.empty())
        start = co_await ProbeAndDeleteAt(leader, round * kSecond);
      const Nanos pause = core_.BackoffFor(round);
      if (!IsPassingRefusal(start.status()) || pause >= TimeLeft())
        co_return done_(std::move(start));
      LogRetry(start.status());
      const Future<Status> paused(core_.executor());
      core_.RunAfter(pause, std::bind_front(Resumer(paused), Status(), std::string()));
      static_cast<void>(co_await paused);
    }
  }

  // Returns the address of a broker that has just answered.
  Async<Result<std::string>> FindBroker() {
    const Future<Status> probed(core_.executor());
    core_.Call(CallKind::kRead, kProbe, std::make_shared<wire::GetFeaturesRequest>(),
               std::make_shared<wire::GetFeaturesReply>(), deadline_, Resumer(probed));
    const Status status = co_await probed;
    if (!status.ok()) co_return WithOutcome(status, RequestOutcome::kNotApplied);
    co_return answered_by_;
  }

  Async<Result<int64_t>> ProbeAndDeleteAt(const std::string& address, Nanos patience) {
    const Future<Status> probed(core_.executor());
    core_.CallAt(address, kProbe, wire::GetFeaturesRequest(),
                 std::make_shared<wire::GetFeaturesReply>(), std::min(TimeLeft(), patience),
                 Resumer(probed));
    const Status status = co_await probed;
    if (!status.ok()) co_return WithOutcome(status, RequestOutcome::kNotApplied);
    co_return co_await DeleteAt(address);
  }

  Async<Result<int64_t>> DeleteAt(const std::string& address) {
    const Future<Status> answered(core_.executor());
    const auto reply = std::make_shared<wire::DeleteRecordsReply>();
    core_.CallAt(address, kDelete, request_, reply, TimeLeft(), Resumer(answered));
    Status status = co_await answered;
    if (!status.Detail(kUnsent).empty()) status = WithOutcome(status, RequestOutcome::kNotApplied);
    // A broker that starts or stops answers the probe, but refuses the whole call.
    if (status.retryable()) core_.AskSomebodyElse(address);
    if (!status.ok()) co_return status;
    if (reply->results_size() != 1)
      co_return Error(Reason::INTERNAL, "the broker's reply is missing a result");
    status = FromWire(reply->results(0).error());
    if (!status.ok()) co_return status;
    co_return reply->results(0).log_start();
  }

  ClientCore::Done Resumer(const Future<Status>& step) {
    return [self = shared_from_this(), resume = step.InlineSetter()](const Status& status,
                                                                     const std::string& address) {
      self->answered_by_ = address;
      resume(status);
    };
  }

  void LogRetry(const Status& refusal) {
    const wire::DeleteRecordsItem& item = request_.items(0);
    core_.Log(LogLevel::kWarning,
              StrCat("the deletion of records in partition ", item.partition(), " of topic ",
                     QuoteText(item.topic()), " is retried: ", refusal.message()));
  }

  [[nodiscard]] Nanos TimeLeft() const {
    return std::max<Nanos>(deadline_ - core_.Now(), kMillisecond);
  }

  ClientCore& core_;
  const MonoTime deadline_ = CallDeadline(core_);
  const wire::DeleteRecordsRequest request_;
  const std::function<void(Result<int64_t>)> done_;
  std::string answered_by_;  // the address of the last call
  Async<void> work_;
};

}  // namespace

void DeleteRecordsAtLeader(ClientCore& core, const TopicPartition& partition,
                           const std::string& topic_id, std::optional<int64_t> before,
                           std::function<void(Result<int64_t>)> done) {
  wire::DeleteRecordsRequest request;
  wire::DeleteRecordsItem* item = request.add_items();
  item->set_topic(partition.topic);
  item->set_partition(partition.partition);
  item->set_topic_id(topic_id);
  if (before) {
    item->set_offset(*before);
  } else {
    item->set_high_watermark(true);
  }
  if (Status status = CheckNames(request); !status.ok())
    return FailCall(core, status, std::move(done));
  auto deletion =
      std::make_shared<RecordDeletion>(core, std::move(request), AfterChange(std::move(done)));
  core.executor().Post([deletion = std::move(deletion)] { deletion->Start(); });
}

}  // namespace varve::client
