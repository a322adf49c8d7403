#include "server/listeners/grpc/queues/queue_holder.h"

#include <charconv>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server {
namespace {

using SettleAction = varve::v1::QueueSettlement;

constexpr uint32_t kDefaultLeaseMs = 30'000;
constexpr uint32_t kMinLeaseMs = 100;
constexpr uint32_t kMaxLeaseMs = 12 * 3'600'000;
// What a holder and each of its leases take, here and in the queue service.
constexpr size_t kHolderBytes = 4 * limits::kKiB;
constexpr size_t kLeaseBytes = 256;

// A receipt is "HOLDER-TAG". No holder has the id 0, which a malformed receipt gets.
struct Receipt {
  uint64_t holder = 0;
  uint64_t tag = 0;

  static Receipt Parse(std::string_view text) {
    Receipt receipt;
    text = text.substr(0, text.find('@'));  // A forwarded Receive appends the broker's node.
    const char* const end = text.data() + text.size();
    const auto first = std::from_chars(text.data(), end, receipt.holder);
    if (first.ec != std::errc() || first.ptr == end || *first.ptr != '-') return {};
    const auto second = std::from_chars(first.ptr + 1, end, receipt.tag);
    return second.ec == std::errc() && second.ptr == end ? receipt : Receipt{};
  }
  [[nodiscard]] std::string Text() const { return StrCat(holder, "-", tag); }
};

absl::Status UnknownReceipt(std::string_view receipt) {
  return MakeError(Reason::UNKNOWN_DELIVERY, "this broker has no lease with the receipt ",
                   QuoteText(receipt, 64));
}

Settlement SettlementFromProto(const varve::v1::QueueSettlement& from, uint64_t tag) {
  Settlement settlement{.tag = tag};
  if (from.action() == SettleAction::REJECT) settlement.kind = Settlement::Kind::kReject;
  if (from.action() == SettleAction::RELEASE) {
    settlement.kind =
        from.uncounted() ? Settlement::Kind::kRequeueUncounted : Settlement::Kind::kRequeue;
    if (from.has_delay_ms() || from.uncounted()) settlement.delay_ms = from.delay_ms();
  }
  return settlement;
}

}  // namespace

absl::StatusOr<Nanos> LeaseFromProto(uint32_t lease_ms) {
  if (lease_ms == 0) lease_ms = kDefaultLeaseMs;
  if (lease_ms < kMinLeaseMs || lease_ms > kMaxLeaseMs)
    return MakeError(Reason::INVALID_REQUEST, "a lease of ", lease_ms, " ms is not between ",
                     kMinLeaseMs, " ms and 12 hours");
  return lease_ms * kMillisecond;
}

absl::Status CheckSettlements(
    const google::protobuf::RepeatedPtrField<varve::v1::QueueSettlement>& settlements) {
  if (!settlements.empty())
    VARVE_RETURN_IF_ERROR(CheckItemCount(static_cast<size_t>(settlements.size())));
  for (const varve::v1::QueueSettlement& settlement : settlements) {
    if (!SettleAction::Action_IsValid(settlement.action()))
      return MakeError(Reason::INVALID_REQUEST, "a settlement has the unknown action ",
                       static_cast<int>(settlement.action()));
    if (settlement.has_delay_ms() && settlement.action() != SettleAction::RELEASE)
      return MakeError(Reason::INVALID_REQUEST, "delay_ms requires the action RELEASE");
    if (settlement.uncounted() && settlement.action() != SettleAction::RELEASE)
      return MakeError(Reason::INVALID_REQUEST, "uncounted requires the action RELEASE");
    if (settlement.lease_ms() != 0 && settlement.action() != SettleAction::RENEW)
      return MakeError(Reason::INVALID_REQUEST, "lease_ms requires the action RENEW");
    if (settlement.delay_ms() < 0 || settlement.delay_ms() > queues::kMaxQueueDurationMs)
      return MakeError(Reason::INVALID_REQUEST, "delay_ms is ", settlement.delay_ms(),
                       ", but must be from 0 to ", queues::kMaxQueueDurationMs);
    VARVE_RETURN_IF_ERROR(LeaseFromProto(settlement.lease_ms()).status());
  }
  return absl::OkStatus();
}

// Carries the service's events to the holder's thread.
class QueueHolder::Events final : public QueueChannelEvents, public QueueConnectionEvents {
 public:
  explicit Events(QueueHolder& holder)
      : thread_(holder.thread_), holder_(holder.weak_from_this()) {}

  void OnDeliveries(std::vector<ChannelDelivery> deliveries) override {
    Post([deliveries = std::move(deliveries)](QueueHolder& holder) mutable {
      if (const auto handle = holder.handlers_.deliveries) handle(std::move(deliveries));
    });
  }
  void OnPublished(std::vector<PublishOutcome> outcomes) override {
    Post([outcomes = std::move(outcomes)](QueueHolder& holder) mutable {
      if (const auto handle = holder.handlers_.published) handle(std::move(outcomes));
    });
  }
  void OnConsumerCancelled(const std::string&, const absl::Status& why) override { OnLost(why); }
  void OnChannelError(const absl::Status& why) override { OnLost(why); }
  void OnLost(const absl::Status& why) override {
    Post([why](QueueHolder& holder) { holder.Lose(why); });
  }
  // A holder publishes once, and the gate bounds the memory of those requests.
  void OnResume() override {}
  void OnBlocked(const std::string& reason) override {
    OnLost(MakeError(Reason::DEADLINE_EXCEEDED,
                     "the messages wait in this broker and may be enqueued later: ", reason));
  }
  void OnUnblocked() override {}

 private:
  template <class Action>
  void Post(Action action) {
    thread_->Post([weak = holder_, action = std::move(action)]() mutable {
      if (const auto holder = weak.lock(); holder && holder->CheckLease()) action(*holder);
    });
  }

  const std::shared_ptr<QueueThread> thread_;
  const std::weak_ptr<QueueHolder> holder_;
};

absl::Status QueueHolder::Connect(QueueService& service, const RequestContext& context) {
  thread_ = owner_.thread();
  user_ = context.identity.user;
  const auto events = std::make_shared<Events>(*this);
  VARVE_ASSIGN_OR_RETURN(connection_, service.Connect(context, events));
  channel_ = connection_->OpenChannel({}, events);
  broker_lease_ = connection_->lease();
  return absl::OkStatus();
}

std::string QueueHolder::Lease(uint64_t tag) {
  leases_.Set(tag, owner_.Now() + lease_length_);
  ScheduleExpiry();
  return Receipt{id_, tag}.Text();
}

void QueueHolder::Settle(const Settlements& settlements, Settled done) {
  const auto self = shared_from_this();
  CheckLease();
  PendingSettle pending{std::vector<absl::Status>(settlements.size()), {}, std::move(done)};
  std::vector<Settlement> ending;
  for (size_t i = 0; i < settlements.size(); ++i) {
    const varve::v1::QueueSettlement& settlement = *settlements[i];
    const Receipt receipt = Receipt::Parse(settlement.receipt());
    if (closed() || receipt.holder != id_ || !leases_.contains(receipt.tag)) {
      pending.results[i] = UnknownReceipt(settlement.receipt());
    } else if (settlement.action() == SettleAction::RENEW) {
      const Nanos asked = settlement.lease_ms() * kMillisecond;
      leases_.Set(receipt.tag, owner_.Now() + (asked > 0 ? asked : lease_length_));
    } else {
      leases_.Remove(receipt.tag);
      if (started_) started_->erase(receipt.tag);
      ending.push_back(SettlementFromProto(settlement, receipt.tag));
      pending.sent.push_back(i);
    }
  }
  if (!closed()) ScheduleExpiry();
  if (ending.empty()) return pending.done(std::move(pending.results));
  const uint64_t number = ++settles_begun_;
  pending_settles_.emplace(number, std::move(pending));
  channel_->Settle(std::move(ending), OnThread([this, number](const absl::Status& status) {
                     FinishSettle(number, status);
                     CloseIfIdle();
                   }));
}

void QueueHolder::NoteStarted(const google::protobuf::RepeatedPtrField<std::string>& receipts) {
  for (const std::string& text : receipts)
    if (const Receipt receipt = Receipt::Parse(text);
        started_ && receipt.holder == id_ && leases_.contains(receipt.tag))
      started_->insert(receipt.tag);
}

void QueueHolder::SetSeen(const google::protobuf::RepeatedPtrField<std::string>& receipts) {
  if (closed()) return;
  std::vector<uint64_t> tags;
  for (const std::string& text : receipts)
    if (const Receipt receipt = Receipt::Parse(text); receipt.holder == id_)
      tags.push_back(receipt.tag);
  channel_->SetSeen({std::move(tags)});
  knows_seen_ = true;
}

void QueueHolder::FinishSettle(uint64_t number, const absl::Status& status) {
  const auto entry = pending_settles_.extract(number);
  PendingSettle& pending = entry.mapped();
  for (const size_t i : pending.sent) pending.results[i] = status;
  pending.done(std::move(pending.results));
}

// A timer that is early finds nothing and starts the next one, so settlements need not move it.
void QueueHolder::ScheduleExpiry() {
  const std::optional<MonoTime> due = leases_.first_end();
  if (!due || (expiry_timer_ != TimerId{} && expiry_due_ <= *due)) return;
  thread_->Cancel(expiry_timer_);
  expiry_due_ = *due;
  expiry_timer_ = thread_->RunAt(*due, [weak = weak_from_this()] {
    if (const auto self = weak.lock(); self && !self->closed()) self->Expire();
  });
}

void QueueHolder::Expire() {
  expiry_timer_ = {};
  std::vector<Settlement> requeued;
  std::vector<std::string> receipts;
  for (const uint64_t tag : leases_.TakeExpired(owner_.Now())) {
    const bool counts = !started_ || started_->erase(tag) > 0;
    requeued.push_back(
        {.kind = counts ? Settlement::Kind::kRequeue : Settlement::Kind::kRequeueUncounted,
         .tag = tag});
    receipts.push_back(Receipt{id_, tag}.Text());
  }
  ScheduleExpiry();
  if (requeued.empty()) return;
  // The handler comes first, so that a stream pauses before the messages are ready again.
  if (const auto handle = handlers_.expired) handle(std::move(receipts));
  if (closed()) return;
  channel_->Settle(std::move(requeued), nullptr);
  CloseIfIdle();
}

void QueueHolder::CloseWhenIdle() {
  close_when_idle_ = true;
  CloseIfIdle();
}

void QueueHolder::CloseIfIdle() {
  if (close_when_idle_ && leases_.empty() && pending_settles_.empty()) Close();
}

void QueueHolder::Lose(const absl::Status& why) {
  const auto lost = std::exchange(handlers_.lost, nullptr);
  Close();
  if (lost) lost(why);
}

bool QueueHolder::CheckLease() {
  if (!closed() && broker_lease_->Expired()) Lose(DeliveryLeaseExpired());
  return !closed();
}

void QueueHolder::Close() {
  if (closed()) return;
  const auto self = shared_from_this();
  if (started_ && !knows_seen_)
    channel_->SetSeen({.tags = {started_->begin(), started_->end()}, .complete = false});
  channel_->Close([memory = std::move(memory_)](const absl::Status&) {});
  channel_.reset();
  connection_.reset();
  handlers_ = {};
  thread_->Cancel(expiry_timer_);
  owner_.Forget(id_);
  while (!pending_settles_.empty()) {
    FinishSettle(pending_settles_.begin()->first,
                 MakeError(Reason::QUEUE_SESSION_ENDED,
                           "the lease was lost before the settlement was confirmed"));
  }
}

QueueHolders::QueueHolders(QueueService& service, Gate& gate, const Clock& clock)
    : service_(service),
      gate_(gate),
      clock_(clock),
      thread_(std::make_shared<QueueThread>(clock)) {}

QueueHolders::~QueueHolders() {
  thread_->Stop();
  while (!open_.empty()) open_.begin()->second->Close();
}

absl::StatusOr<std::shared_ptr<QueueHolder>> QueueHolders::Open(const RequestContext& context) {
  uint64_t id = 0;
  while (id == 0 || open_.contains(id)) id = random_->Next();
  auto holder = std::make_shared<QueueHolder>(*this, id);
  VARVE_RETURN_IF_ERROR(holder->Connect(service_, context));
  open_.emplace(id, holder);
  return holder;
}

absl::StatusOr<MemoryPermit> QueueHolders::ReserveLeases(const RequestContext& context,
                                                         size_t leases) {
  return gate_.Reserve(context.client, MemoryUse::kStreams, kHolderBytes + leases * kLeaseBytes);
}

void QueueHolders::Settle(
    const std::string& user,
    const google::protobuf::RepeatedPtrField<varve::v1::QueueSettlement>& settlements,
    QueueHolder::Settled done) {
  struct Joined {
    std::vector<absl::Status> results;
    size_t waiting = 1;
    QueueHolder::Settled done;
    void FinishOne() {
      if (--waiting == 0) done(std::move(results));
    }
  };
  const auto joined = std::make_shared<Joined>();
  joined->done = std::move(done);
  std::map<uint64_t, std::pair<QueueHolder::Settlements, std::vector<size_t>>> by_holder;
  for (const varve::v1::QueueSettlement& settlement : settlements) {
    const auto holder = open_.find(Receipt::Parse(settlement.receipt()).holder);
    const bool known = holder != open_.end() && holder->second->user() == user;
    if (known) {
      by_holder[holder->first].first.push_back(&settlement);
      by_holder[holder->first].second.push_back(joined->results.size());
    }
    joined->results.push_back(known ? absl::OkStatus() : UnknownReceipt(settlement.receipt()));
  }
  joined->waiting += by_holder.size();
  for (auto& [id, part] : by_holder) {
    open_.at(id)->Settle(
        part.first, [joined, places = std::move(part.second)](std::vector<absl::Status> results) {
          for (size_t i = 0; i < places.size(); ++i) joined->results[places[i]] = results[i];
          joined->FinishOne();
        });
  }
  joined->FinishOne();
}

}  // namespace varve::server
