#include "tests/sim/cluster/transactional_writer.h"

#include <utility>

namespace varve::clustersim {

using server::BrokerService;
using server::TransactionService;

namespace {

constexpr Nanos kLatest = 6 * kSecond;

}  // namespace

void TransactionalWriter::Act(bool more) {
  if (asking_) return;
  if (more && !world_.options.lasting_fault && world_.random->OneIn(30))
    world_.TransferAny(server::kTransactionsTopic);
  if (stage_ != Stage::kNew && world_.random->OneIn(200)) return BeginAnew();
  if (more && pair_.exists() && world_.random->OneIn(40)) Misuse();
  switch (stage_) {
    case Stage::kAdding:
      return AddPartitions();
    case Stage::kNew:
      return more ? Open() : void();
    case Stage::kReady:
      return more ? Begin() : void();
    case Stage::kSending:
      break;
    case Stage::kCommitting:
    case Stage::kAborting:
      return End();
  }
  bool acknowledged = true;
  for (const auto& record : records_) {
    acknowledged = acknowledged && record->acknowledged;
    if (!record->acknowledged && !record->under_way) Send(record);
  }
  if (!acknowledged) return;
  stage_ = world_.random->OneIn(4) ? Stage::kAborting : Stage::kCommitting;
  End();
}

void TransactionalWriter::Twice(const std::function<void(bool late)>& send) {
  send(false);
  const uint32_t one_in = world_.options.late_one_in;
  if (one_in == 0 || !world_.random->OneIn(one_in)) return;
  ++late_;
  world_.executor->RunAt(world_.Now() + static_cast<Nanos>(world_.random->Below(kLatest)),
                         [send] { send(true); });
}

void TransactionalWriter::BeginAnew() {
  if (transaction_ != 0) world_.transactions.Abandoned(transaction_);
  transaction_ = 0;
  records_.clear();
  ++life_;
  stage_ = Stage::kNew;
}

void TransactionalWriter::Open() {
  const size_t node = world_.Route(id_);
  if (!world_.Serves(node)) return;
  asking_ = true;
  world_.Note("open", node);
  const auto opened = [this, node](const absl::StatusOr<server::InitProducerReply>& reply) {
    asking_ = false;
    world_.Learn(id_, node, reply.status());
    if (!reply.ok()) return;
    pair_ = {reply->producer_id, reply->producer_epoch};
    sequences_.clear();
    stage_ = Stage::kReady;
  };
  if (!classic_)
    return world_.Call<server::InitProducerReply>(
        node, &BrokerService::InitProducer,
        server::InitProducerRequest{
            id_, static_cast<uint32_t>(world_.options.request_timeout / kMillisecond), {}},
        opened);
  // Half of the instances ask for the next epoch of the former one; a refusal ends that.
  const ProducerPair current = world_.random->OneIn(2) ? pair_ : ProducerPair{};
  world_.CallAt<server::InitProducerReply>(
      node, &server::Broker::transactions, &TransactionService::InitTransactions,
      server::InitTransactionsRequest{id_, world_.options.request_timeout, current}, opened);
}

void TransactionalWriter::AddPartitions() {
  const size_t node = world_.Route(id_);
  if (!world_.Serves(node)) return;
  server::AddToTransactionRequest request{id_, pair_, {}, std::nullopt};
  for (const auto& record : records_)
    request.topics.push_back({record->place.topic, {}, {record->place.partition}});
  asking_ = true;
  world_.Note("add", static_cast<uint64_t>(pair_.epoch));
  world_.CallAt<server::AddToTransactionReply>(
      node, &server::Broker::transactions, &TransactionService::AddToTransaction,
      std::move(request), [this, node](const absl::StatusOr<server::AddToTransactionReply>& reply) {
        asking_ = false;
        world_.Learn(id_, node, reply.status());
        const Reason reason = ReasonOf(reply.status());
        if (reply.ok() && reply->unknown.empty()) stage_ = Stage::kSending;
        // An attempt whose answer was lost may still arrive, so it must be fenced.
        if (reason == Reason::PRODUCER_FENCED || reason == Reason::TRANSACTION_ABORTED ||
            reason == Reason::OUTCOME_UNKNOWN || reason == Reason::DEADLINE_EXCEEDED)
          BeginAnew();
      });
}

// A plain batch under the current or the next epoch, or a transactional one under an epoch that
// the producer never had.
void TransactionalWriter::Misuse() {
  const std::vector<Place> places = world_.Places(/*transactional=*/true);
  if (places.empty()) return;
  const Place& place = places[world_.random->Below(places.size())];
  const size_t node = world_.Route(World::RouteOf(place));
  if (!world_.Serves(node)) return;
  server::ProduceRequest request;
  request.topic = place.topic;
  server::PlainRecord record;
  record.value = TransactionBook::kPlainValue;
  ProducerPair pair = pair_;
  const uint64_t kind = world_.random->Below(4);
  if (kind == 0) ++pair.epoch;
  if (kind == 1) {
    pair.epoch = static_cast<int16_t>(pair.epoch + 1'000);  // that the coordinator never gave
    request.transactional_id = world_.random->OneIn(2) ? id_ : "foreign";
    record.value = "never permitted";
  }
  request.items.push_back({place.partition, std::vector<server::PlainRecord>{record}, pair, 0});
  world_.Note("misuse", kind);
  world_.Call<server::ProduceReply>(node, &BrokerService::Produce, std::move(request),
                                    [](const absl::StatusOr<server::ProduceReply>&) {});
}

void TransactionalWriter::Begin() {
  std::vector<Place> places = world_.Places(/*transactional=*/true);
  if (places.empty()) return;
  transaction_ = world_.transactions.Begin();
  records_.clear();
  for (uint64_t count = 1 + world_.random->Below(4); count > 0; --count) {
    auto record = std::make_shared<Record>();
    record->place = places[world_.random->Below(places.size())];
    record->value = world_.transactions.Send(transaction_, record->place);
    record->sequence = sequences_[record->place]++;
    records_.push_back(std::move(record));
  }
  stage_ = classic_ ? Stage::kAdding : Stage::kSending;
  Act(true);
}

void TransactionalWriter::Send(const std::shared_ptr<Record>& record) {
  record->under_way = true;
  Twice([this, record, pair = pair_, life = life_](bool late) {
    const std::string route = World::RouteOf(record->place);
    const size_t node = world_.Route(route);
    if (!world_.Serves(node)) {
      if (!late) record->under_way = false;
      return;
    }
    server::ProduceRequest request;
    request.topic = record->place.topic;
    request.transactional_id = id_;
    server::PlainRecord plain;
    plain.value = record->value;
    request.items.push_back(
        {record->place.partition, std::vector<server::PlainRecord>{plain}, pair, record->sequence});
    world_.Note(late ? "send late" : "send", static_cast<uint64_t>(pair.epoch));
    world_.Call<server::ProduceReply>(
        node, &BrokerService::Produce, std::move(request),
        [this, record, route, node, late, life](const absl::StatusOr<server::ProduceReply>& reply) {
          const absl::Status status = reply.ok() ? reply->results.at(0).status : reply.status();
          world_.Learn(route, node, status);
          if (!late) record->under_way = false;
          if (!late && life == life_) OnSent(record, status);
        });
  });
}

void TransactionalWriter::OnSent(const std::shared_ptr<Record>& record,
                                 const absl::Status& status) {
  if (status.ok()) record->acknowledged = true;
  if (stage_ != Stage::kSending) return;
  const Reason reason = ReasonOf(status);
  // Its time is over, or a request to open it arrived twice.
  if (reason == Reason::TRANSACTION_ABORTED && !classic_) stage_ = Stage::kAborting;
  if (reason == Reason::TRANSACTION_ABORTED && classic_) return BeginAnew();
  // One of its own plain batches has taken its sequences or its epoch.
  if (reason == Reason::PRODUCER_FENCED || reason == Reason::INVALID_TRANSACTION_STATE) BeginAnew();
}

void TransactionalWriter::End() {
  const bool commit = stage_ == Stage::kCommitting;
  if (commit) world_.transactions.AskForCommit(transaction_);
  asking_ = true;
  Twice([this, commit, pair = pair_, life = life_](bool late) {
    if (late && classic_) return;
    const size_t node = world_.Route(id_);
    if (!world_.Serves(node)) {
      if (!late) asking_ = false;
      return;
    }
    world_.Note(late ? "end late" : "end",
                static_cast<uint64_t>(pair.epoch) * 2 + (commit ? 1 : 0));
    world_.CallAt<server::EndTransactionReply>(
        node, &server::Broker::transactions, &TransactionService::EndTransaction,
        server::EndTransactionRequest{id_, pair, commit, {}, classic_},
        [this, commit, node, late, life](const absl::StatusOr<server::EndTransactionReply>& reply) {
          world_.Learn(id_, node, reply.status());
          if (late) return;
          asking_ = false;
          if (life == life_) OnEnded(commit, reply);
        });
  });
}

void TransactionalWriter::OnEnded(bool commit,
                                  const absl::StatusOr<server::EndTransactionReply>& reply) {
  const Reason reason = ReasonOf(reply.status());
  if (classic_ && (reason == Reason::OUTCOME_UNKNOWN || reason == Reason::DEADLINE_EXCEEDED))
    end_may_arrive_ = true;
  if (reply.ok()) {
    if (transaction_ != 0) world_.progress_at[StrCat("transactional writer ", id_)] = world_.Now();
    // An abort that follows a refused commit gives the next pair alone.
    if (transaction_ != 0)
      commit ? world_.transactions.Committed(transaction_)
             : world_.transactions.Aborted(transaction_);
    transaction_ = 0;
    if (std::exchange(pair_, reply->next) != reply->next) sequences_.clear();
    stage_ = std::exchange(end_may_arrive_, false) ? Stage::kNew : Stage::kReady;
  } else if (reason == Reason::TRANSACTION_ABORTED && commit) {
    world_.transactions.Aborted(transaction_);
    transaction_ = 0;
    stage_ = Stage::kAborting;
  } else if (reason == Reason::PRODUCER_FENCED) {
    BeginAnew();
  } else if (reason == Reason::TRANSACTION_COMMITTED || reason == Reason::UNKNOWN_TRANSACTION) {
    world_.oracle.Violate(id_, " asked to ", commit ? "commit" : "abort", " and got ",
                          MessageOf(reply.status()));
  }
}

}  // namespace varve::clustersim
