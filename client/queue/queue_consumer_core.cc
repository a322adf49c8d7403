#include "client/queue/queue_consumer_core.h"

#include <algorithm>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client/core/waiting.h"
#include "client/queue/queue_wire.h"
#include "client_wire/cluster.pb.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

// Each renewal is answered, so it also shows that the broker lives.
constexpr Nanos kMaxRenewalInterval = 2 * kSecond;
// A silent broker is noticed one interval later at most, so the consumer drops its prefetched
// deliveries before the queue's leader gives them to others.
constexpr Nanos kConsumeSilenceLimit = 6 * kSecond;
// On a slow link, a large delivery causes such a silence too, so another broker is asked first.
constexpr Nanos kSilenceBeforeProbe = 2'500 * kMillisecond;
constexpr Nanos kFindBrokerTimeout = 3 * kSecond;
// A full prefetch is reported after one lease, or after this time if the lease is longer.
constexpr Nanos kLongestSilentStandstill = 300 * kSecond;
// A job that is settled within this time needs no report of its start.
constexpr Nanos kStartReportDelay = 2 * kMillisecond;
constexpr std::chrono::milliseconds kStartReportTimeout{1'000};

// The broker would end the stream, and with it the other deliveries and their settlements.
Status CheckQueueSettlement(const QueueSettlement& settlement) {
  const wire::QueueSettlement sent = SettlementToWire("", settlement);
  if (sent.uncounted() && sent.action() != wire::QueueSettlement::RELEASE)
    return Error(Reason::INVALID_REQUEST, "uncounted: requires the action kRelease");
  const std::chrono::milliseconds lease(sent.lease_ms());
  if (lease.count() != 0 && (lease.count() < 100 || lease > std::chrono::hours(12)))
    return Error(Reason::INVALID_REQUEST, "time: a lease must be from 100 ms to 12 h");
  if (std::chrono::milliseconds(sent.delay_ms()) > std::chrono::days(3'650))
    return Error(Reason::INVALID_REQUEST, "time: a delay must be at most 3,650 days");
  return {};
}

}  // namespace

// Carries the events of one stream to the executor.
class QueueConsumerCore::Listener final : public RpcStreamListener {
 public:
  explicit Listener(QueueConsumerCore& core)
      : mailbox_(core.client().mailbox()), core_(core.weak_from_this()), attempt_(core.attempt_) {}

  std::unique_ptr<google::protobuf::MessageLite> NewMessage() override {
    return std::make_unique<wire::ConsumeQueueReply>();
  }
  void OnMessage(std::unique_ptr<google::protobuf::MessageLite> message) override {
    Post([message = std::move(message)](QueueConsumerCore& core) {
      core.OnReply(static_cast<wire::ConsumeQueueReply&>(*message));
    });
  }
  void OnClosed(RpcStatus status) override {
    Post([status = std::move(status)](QueueConsumerCore& core) {
      core.OnStreamEnd(status.code != 0 ? FromRpc(status, core.broker_)
                                        : Error(Reason::UNAVAILABLE, "broker ", core.broker_,
                                                " ended the stream"));
    });
  }

 private:
  template <class Action>
  void Post(Action action) {
    mailbox_->Post([weak = core_, attempt = attempt_, action = std::move(action)] {
      if (const auto core = weak.lock(); core && core->attempt_ == attempt) action(*core);
    });
  }

  const std::shared_ptr<Mailbox> mailbox_;
  const std::weak_ptr<QueueConsumerCore> core_;
  const uint64_t attempt_;
};

std::vector<std::string> DeliveryReceipts(const std::vector<QueueDelivery>& deliveries) {
  std::vector<std::string> receipts;
  receipts.reserve(deliveries.size());
  for (const QueueDelivery& delivery : deliveries) receipts.push_back(delivery.receipt);
  return receipts;
}

void QueueConsumerCore::Start(Done opened) {
  opened_ = std::move(opened);
  client_->RunAfter(CallDeadline(*client_) - client_->Now(), [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->OpenInBackground();
  });
  FindBroker();
}

void QueueConsumerCore::OpenInBackground() {
  if (!opened_ || closing_) return;
  if (!failing_since_) failing_since_ = client_->Now();
  client_->ReportProblem(
      StrCat("the consumer of queue ", QuoteText(options_.queue),
             " is not registered yet, and keeps trying: ",
             last_failure_.ok() ? "no broker has answered" : last_failure_.message()));
  std::exchange(opened_, nullptr)({});
}

void QueueConsumerCore::OnOpened() {
  registered_ = was_registered_ = true;
  failures_ = 0;
  inbox_.Reset({});
  if (const auto since = std::exchange(failing_since_, std::nullopt)) {
    client_->ReportRecovery(
        StrCat("the consumer of queue ", QuoteText(options_.queue), " is connected to broker ",
               broker_, " after ", (client_->Now() - *since) / kSecond, " s"),
        *since);
  }
  if (const Done opened = std::exchange(opened_, nullptr)) opened({});
}

void QueueConsumerCore::FindBroker() {
  const auto cluster = std::make_shared<wire::GetClusterReply>();
  const auto found = [weak = weak_from_this(), attempt = attempt_, cluster](
                         const Status& status, const std::string& broker) {
    const auto self = weak.lock();
    if (!self || self->attempt_ != attempt) return;
    if (!status.ok()) return self->OnStreamEnd(status);
    self->node_ = cluster->answering_node();
    self->only_broker_ = cluster->brokers_size() == 1;
    self->Open(broker);
  };
  client_->Call(CallKind::kRead, "/varve.v1.ClusterService/GetCluster",
                std::make_shared<wire::GetClusterRequest>(), cluster,
                client_->Now() + kFindBrokerTimeout, found);
}

void QueueConsumerCore::Open(const std::string& broker) {
  broker_ = broker;
  last_reply_ = client_->Now();
  stream_ = client_->connector().OpenStream(broker_, QueueMethod("Consume"),
                                            std::make_shared<Listener>(*this));
  wire::ConsumeQueueRequest request;
  wire::ConsumeQueueRequest::Open* open = request.mutable_open();
  open->set_queue(options_.queue);
  SetVirtualHost(options_.virtual_host, open);
  open->set_prefetch(options_.prefetch);
  open->set_lease_ms(LeaseToWire(options_.lease));
  open->set_exclusive(options_.exclusive);
  open->set_priority(options_.priority);
  open->set_reports_starts(true);
  Write(request);
  Tick();
}

// A delivery that takes longer than its lease to arrive is void, so no silence may last longer.
bool QueueConsumerCore::HasLostBroker() {
  const MonoTime now = client_->Now();
  const Nanos silence = now - last_reply_;
  if (silence > std::max(kConsumeSilenceLimit, ToNanos(options_.lease))) return true;
  if (silence < kSilenceBeforeProbe || (only_broker_ && registered_)) return false;
  if (registered_) ProbeBroker();
  return now - std::max(last_reply_, last_probe_answer_) > kConsumeSilenceLimit;
}

// The probe takes another connection, because it would wait behind the delivery on this one.
void QueueConsumerCore::ProbeBroker() {
  std::vector<std::string> others = client_->brokers().InOrder();
  std::erase(others, broker_);
  if (others.empty()) return;
  const std::string& other = others[probes_++ % others.size()];
  const auto reply = std::make_shared<wire::GetClusterReply>();
  const auto done = [weak = weak_from_this(), attempt = attempt_, reply](const Status& status,
                                                                         const std::string&) {
    const auto self = weak.lock();
    // Brokers before 0.6.0 answer in place of the one that was asked for.
    if (self && self->attempt_ == attempt && status.ok() && reply->answering_node() == self->node_)
      self->last_probe_answer_ = self->client_->Now();
  };
  client_->CallAt({other, node_}, "/varve.v1.ClusterService/GetCluster", wire::GetClusterRequest(),
                  reply, kConsumeSilenceLimit, done);
}

void QueueConsumerCore::Tick() {
  if (closing_) return;
  if (HasLostBroker())
    return OnStreamEnd(Error(Reason::UNAVAILABLE, "broker ", broker_, " does not answer"));
  if (registered_) {
    settlements_.Flush();  // Nothing renews the leases of these deliveries.
    wire::ConsumeQueueRequest request;
    wire::ConsumeQueueRequest::Settle* renewals = request.mutable_settle();
    for (const std::string& receipt : held_)
      *renewals->add_settlements() = SettlementToWire(receipt, {QueueSettlement::Action::kRenew});
    Write(request);
    ReportFullPrefetch();
  }
  RunAfter(std::min(ToNanos(options_.lease) / 3, kMaxRenewalInterval), &QueueConsumerCore::Tick);
}

// The program may have dropped its deliveries, or may still work on them on other threads. Each
// report therefore needs twice as long a standstill as the one before.
void QueueConsumerCore::ReportFullPrefetch() {
  const Nanos standstill = client_->Now() - last_activity_;
  const Nanos threshold = std::max(std::min(ToNanos(options_.lease), kLongestSilentStandstill),
                                   2 * reported_standstill_);
  if (held_.size() < options_.prefetch || standstill < threshold || loop_.running() ||
      !inbox_.IsPolledInVainSince(last_activity_ + threshold / 2))
    return;
  reported_standstill_ = standstill;
  client_->ReportProblem(
      StrCat("the consumer of queue ", QuoteText(options_.queue),
             " gets no messages, because the program ", "has settled none of its ", held_.size(),
             " deliveries for ", standstill / kSecond,
             " s; acknowledge, release or reject each one, also after an exception, or use Run"));
}

void QueueConsumerCore::OnReply(wire::ConsumeQueueReply& reply) {
  last_reply_ = client_->Now();
  if (reply.has_opened()) {
    OnOpened();
  } else if (reply.has_deliveries()) {
    std::vector<QueueDelivery> deliveries =
        DeliveriesFromWire(*reply.mutable_deliveries()->mutable_deliveries(), broker_);
    for (const QueueDelivery& delivery : deliveries) held_.insert(delivery.receipt);
    last_activity_ = client_->Now();
    inbox_.Add(std::move(deliveries));
  } else if (reply.has_expired()) {
    const std::set<std::string> expired(reply.expired().receipts().begin(),
                                        reply.expired().receipts().end());
    for (const std::string& receipt : expired) held_.erase(receipt);
    watches_.Remove({expired.begin(), expired.end()});
    inbox_.Drop(expired);
  } else {
    settlements_.OnAnswer(reply.settled().id(), reply.settled().results());
  }
}

void QueueConsumerCore::OnStreamEnd(const Status& why) {
  ++attempt_;
  if (const auto stream = std::exchange(stream_, nullptr)) stream->Cancel();
  registered_ = false;
  inbox_.Drop(std::exchange(held_, {}));
  settlements_.FailAll(why);
  FailAcknowledgements(why);
  if (const Done closed = std::exchange(closed_, nullptr)) closed({});
  if (closing_) return;
  // After a reconnection, the exclusive consumer may be this one's own earlier registration.
  const bool own_consumer =
      was_registered_ && options_.exclusive && HasReason(why, Reason::EXCLUSIVE_CONSUMER);
  const Nanos pause = client_->BackoffFor(++failures_);
  if (!why.retryable() && !own_consumer) {
    inbox_.End(why);
    if (const Done opened = std::exchange(opened_, nullptr)) opened(why);
    return;
  }
  last_failure_ = why;
  if (!failing_since_) {
    failing_since_ = client_->Now();
    client_->Log(LogLevel::kWarning, StrCat("the consumer of queue ", QuoteText(options_.queue),
                                            " is reconnecting: ", why.message()));
  }
  inbox_.Reset(own_consumer ? Error(Reason::UNAVAILABLE, why.message()) : why);
  client_->AskSomebodyElse(broker_);
  RunAfter(pause, &QueueConsumerCore::FindBroker);
}

void QueueConsumerCore::NoteStarted(const std::vector<QueueDelivery>& deliveries) {
  if (deliveries.empty()) return;
  // The consumer renews their leases for as long as the program needs.
  watches_.Add(DeliveryReceipts(deliveries), ToNanos(kLongestWait), client_->Now());
  std::unique_lock lock(starts_mutex_);
  const bool first = unreported_starts_.empty();
  bool suspect = false;
  for (const QueueDelivery& delivery : deliveries) {
    unreported_starts_.push_back(delivery.receipt);
    suspect = suspect || delivery.attempt <= delivery.earlier_deliveries;
  }
  lock.unlock();
  if (first) {
    client_->executor().Post([self = shared_from_this()] {
      self->client_->RunAfter(kStartReportDelay, [weak = std::weak_ptr(self)] {
        if (const auto core = weak.lock()) core->ReportStarts(nullptr);
      });
    });
  }
  if (!suspect) return;
  // Without a reply the job runs all the same, and at worst does not count.
  static_cast<void>(Await<Status>(*client_, kStartReportTimeout, [this](Done done) {
    client_->executor().Post(
        [self = shared_from_this(), done = std::move(done)] { self->ReportStarts(done); });
  }));
}

void QueueConsumerCore::ReportStarts(Done done) {
  std::unique_lock lock(starts_mutex_);
  std::vector<std::string> receipts = std::exchange(unreported_starts_, {});
  lock.unlock();
  if (closing_ || !registered_) return done ? done({}) : void();
  std::erase_if(receipts, [this](const std::string& receipt) { return !held_.contains(receipt); });
  settlements_.ReportStarts(std::move(receipts), std::move(done));
}

void QueueConsumerCore::ReleaseStarted() {
  const std::set<std::string> started = inbox_.Taken(held_);
  Settle({started.begin(), started.end()},
         {.action = QueueSettlement::Action::kRelease, .uncounted = true}, [](const Status&) {});
}

void QueueConsumerCore::Settle(std::vector<std::string> receipts, const QueueSettlement& settlement,
                               Done done) {
  if (Status status = CheckQueueSettlement(settlement); !status.ok()) return done(status);
  last_activity_ = client_->Now();
  const bool renews = settlement.action == QueueSettlement::Action::kRenew;
  if (!renews) watches_.Remove(receipts);
  const size_t lost = std::erase_if(receipts, [&](const std::string& receipt) {
    return closing_ || (renews ? held_.count(receipt) : held_.erase(receipt)) == 0;
  });
  if (settlement.action == QueueSettlement::Action::kReject)
    loop_.counters().dead_letters += receipts.size();
  if (lost > 0) {
    done = [done = std::move(done)](const Status& status) {
      done(status.ok()
               ? Error(Reason::UNKNOWN_DELIVERY, "the consumer no longer holds the delivery")
               : status);
    };
  }
  if (receipts.empty()) return done({});
  settlements_.Add(receipts, settlement, std::move(done));
}

void QueueConsumerCore::Close(Done done) {
  const bool first = !std::exchange(closing_, true);
  if (first && stream_ && done) {
    closed_ = std::move(done);
    settlements_.Flush();
    wire::ConsumeQueueRequest request;
    wire::ConsumeQueueRequest::Leaving* leaving = request.mutable_settle()->mutable_leaving();
    for (const std::string& receipt : inbox_.Taken(held_)) leaving->add_seen_receipts(receipt);
    Write(request);
    return stream_->FinishWrites();
  }
  OnStreamEnd(Error(Reason::CANCELLED, "the consumer is closed"));
  if (done) done({});
}

void QueueConsumerCore::Write(const wire::ConsumeQueueRequest& request) {
  stream_->Write({request.SerializeAsString(), nullptr});
}

void QueueConsumerCore::RunAfter(Nanos delay, void (QueueConsumerCore::*step)()) {
  client_->RunAfter(delay, [weak = weak_from_this(), attempt = attempt_, step] {
    if (const auto self = weak.lock(); self && self->attempt_ == attempt) ((*self).*step)();
  });
}

}  // namespace varve::client
