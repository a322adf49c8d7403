#include "tests/server/transactions/transaction_explorer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/record/record_batch_builder.h"
#include "server/partition/producers/producer_ledger.h"
#include "server/transactions/transaction_defect.h"

namespace varve::server {
namespace {

constexpr GroupId kFirstGroup{70'000};

// Of the producers with ids of their own; instances of one producer share the first.
const std::array<std::string, 2> kIds = {"payments", "refunds"};

struct PlannedTransaction {
  uint8_t partitions;  // bits; one batch in each
  bool commit;
};
using Plan = std::vector<PlannedTransaction>;
// What two instances of one producer mean to do, and what two producers with ids of their own do.
// The second one begins whenever it likes.
const Plan kPlans[2][2] = {{Plan{{3, true}, {1, true}}, Plan{{2, false}}},
                           {Plan{{3, true}}, Plan{{3, false}}}};

// A classic producer aborts and then commits under one pair, in the same partition.
const Plan kClassicPlan = {{1, false}, {3, true}};

const Plan& PlanOf(const TransactionWorld::Setting& setting, uint8_t client) {
  return setting.classic && client == 0 ? kClassicPlan : kPlans[setting.own_ids][client];
}

// Bits of batches: client, transaction and partition name one.
uint8_t BatchNumber(uint8_t client, uint8_t transaction, uint8_t partition) {
  return static_cast<uint8_t>(client * 4 + transaction * 2 + partition);
}

std::string MakeBatch(const ProducerPair& pair, int32_t sequence, bool transactional) {
  RecordBatchBuilder builder({.producer_id = pair.producer,
                              .producer_epoch = pair.epoch,
                              .base_sequence = sequence,
                              .transactional = transactional});
  VARVE_CHECK(builder.Add(WallTime{1}, {}, "x").ok());
  return *builder.Build();
}

// Does not forget at the end of a transaction what was sent in it: the sequences of the next one,
// which begin anew, are then taken for repetitions.
class RememberingFold final : public StateFold {
 public:
  explicit RememberingFold(std::shared_ptr<const StateFold> right) : right_(std::move(right)) {}
  [[nodiscard]] StateSection section() const override { return right_->section(); }
  absl::Status Apply(const Entry& entry, StateItems* items) const override {
    const auto batch = RecordBatchView::Parse(entry.payload());
    const auto before = FindProducer(*items, batch->producer_id());
    VARVE_RETURN_IF_ERROR(right_->Apply(entry, items));
    if (!batch->is_control() || !before) return absl::OkStatus();
    ProducerState after = *FindProducer(*items, batch->producer_id());
    after.batches = before->batches;
    items->Put(section(), ProducerKey(batch->producer_id()), EncodeProducer(after));
    return absl::OkStatus();
  }

 private:
  const std::shared_ptr<const StateFold> right_;
};

TransactionMarker MarkerIn(const TransactionWorld::Message& message) {
  return {message.pair,
          message.commit ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted,
          message.decision, message.keeps_epoch};
}

StateFolds Folds() {
  StateFolds folds = AllStateFolds();
  if (Planted(TransactionDefect::kAbortedRemembered))
    for (auto& fold : folds)
      if (fold->section() == StateSection::kProducers)
        fold = std::make_shared<RememberingFold>(fold);
  return folds;
}

}  // namespace

TransactionWorld::TransactionWorld(const Setting& setting, const Budget& budget)
    : setting_(setting), core_(setting.last_epoch), left_(budget) {
  Decided();
  for (uint64_t i = 0; i < 2; ++i)
    partitions_.push_back({DerivedState(kFirstGroup + i, Folds()), {}, {}, {}});
}

TopicPartition TransactionWorld::NameOfPartition(uint8_t partition) {
  TopicPartition out;
  out.topic.bytes[0] = 7;
  out.partition = PartitionId(partition);
  return out;
}

const std::string& TransactionWorld::IdOf(uint8_t client) const {
  return kIds[setting_.own_ids ? client : 0];
}

// --- Events
// ---------------------------------------------------------------------------------------

void TransactionWorld::Send(const Message& message) {
  messages_.insert(std::upper_bound(messages_.begin(), messages_.end(), message), message);
}

// Nothing would change by it now.
bool TransactionWorld::Waits(const Message& message) const {
  if (message.kind != Kind::kEnlist && message.kind != Kind::kAdd) return false;
  TransactionCore core = core_;
  return ReasonOf(Enlist(&core, message)) == Reason::CONCURRENT_TRANSACTIONS;
}

// In a message of kind kAdd, `partition` has a bit for each partition.
absl::Status TransactionWorld::Enlist(TransactionCore* core, const Message& message) const {
  const std::string& id = IdOf(message.client);
  if (message.kind == Kind::kEnlist)
    return core->Enlist(Times(), {id, message.pair, NameOfPartition(message.partition), Index{1},
                                  IsClassic(message.client)});
  std::set<TopicPartition> partitions;
  for (uint8_t i = 0; i < static_cast<uint8_t>(partitions_.size()); ++i)
    if ((message.partition & (1 << i)) != 0) partitions.insert(NameOfPartition(i));
  return core->AddPartitions(Times(), id, message.pair, partitions, Index{1});
}

std::vector<TransactionWorld> TransactionWorld::Next() const {
  std::vector<TransactionWorld> out;
  AddDeliveries(&out);
  for (uint8_t client = 0; client < static_cast<uint8_t>(clients_.size()); ++client) {
    if (clients_[client].stage != Stage::kNew || (setting_.alone && client > 0)) continue;
    TransactionWorld& begun = out.emplace_back(*this);
    begun.clients_[client].stage = Stage::kOpening;
    begun.Send({.kind = Kind::kOpen, .client = client});
  }
  for (const MissingMarker& missing : core_.MissingMarkers())
    if (const Message mark = MarkOf(missing); !IsUnderWay(mark)) out.emplace_back(*this).Send(mark);
  AddFailures(&out);
  return out;
}

// What is under way arrives, once or twice, or does not.
void TransactionWorld::AddDeliveries(std::vector<TransactionWorld>* out) const {
  for (size_t i = 0; i < messages_.size(); ++i) {
    const Message& message = messages_[i];
    if ((i > 0 && messages_[i - 1] == message) || Waits(message)) continue;
    const auto taken = [&]() -> TransactionWorld& {
      TransactionWorld& world = out->emplace_back(*this);
      world.messages_.erase(world.messages_.begin() + static_cast<ptrdiff_t>(i));
      return world;
    };
    taken().Deliver(message);
    const bool unprotected =
        IsClassic(message.client) && (message.kind == Kind::kAdd || message.kind == Kind::kEnd);
    if (left_.repeated > 0 && !unprotected) {
      TransactionWorld& repeated = out->emplace_back(*this);
      --repeated.left_.repeated;
      repeated.Deliver(message);
    }
    if (left_.lost > 0) {
      TransactionWorld& lost = taken();
      --lost.left_.lost;
      lost.Lose(message);
    }
  }
}

void TransactionWorld::AddFailures(std::vector<TransactionWorld>* out) const {
  for (uint8_t client = 0; client < clients_.size() && left_.plain > 0; ++client) {
    if (!clients_[client].pair.exists()) continue;
    TransactionWorld& misused = out->emplace_back(*this);
    --misused.left_.plain;
    misused.Send({.kind = Kind::kPlain, .client = client, .pair = clients_[client].pair});
  }
  if (left_.timeout > 0 && core_.has_open()) {
    TransactionWorld& late = out->emplace_back(*this);
    --late.left_.timeout;
    late.core_.EndOverdue({MonoTime{} + kMaxTransactionTimeout + kSecond, WallTime{1}});
    late.Decided();
  }
  if (left_.new_coordinator > 0 && !fold_.empty()) {
    TransactionWorld& changed = out->emplace_back(*this);
    --changed.left_.new_coordinator;
    changed.core_ = TransactionCore(setting_.last_epoch);
    for (const auto& [key, value] : fold_) VARVE_CHECK(changed.core_.Load(key, value).ok());
    VARVE_CHECK(changed.core_.Begin(MonoTime{1}).ok());
    changed.Decided();
  }
  for (uint8_t i = 0; i < partitions_.size() && left_.new_leader > 0; ++i) {
    TransactionWorld& changed = out->emplace_back(*this);
    --changed.left_.new_leader;
    changed.partitions_[i].permits.Clear();
    // Refused by the former leader, the batches are sent again.
    for (const Message& batch : std::exchange(changed.partitions_[i].parked, {}))
      changed.Send(batch);
  }
}

TransactionWorld::Message TransactionWorld::MarkOf(const MissingMarker& missing) {
  return {.kind = Kind::kMark,
          .client = static_cast<uint8_t>(missing.id == kIds[1]),
          .partition = static_cast<uint8_t>(missing.partition.partition.value()),
          .commit = missing.marker.outcome == TransactionOutcome::kCommitted,
          .keeps_epoch = missing.marker.keeps_epoch,
          .decision = missing.marker.decision,
          .pair = missing.marker.pair};
}

bool TransactionWorld::IsUnderWay(const Message& mark) const {
  return std::any_of(messages_.begin(), messages_.end(), [&](const Message& m) {
    return (m.kind == Kind::kMark || m.kind == Kind::kMarked) && m.partition == mark.partition &&
           m.pair == mark.pair && m.decision == mark.decision;
  });
}

void TransactionWorld::Deliver(const Message& message) {
  switch (message.kind) {
    case Kind::kOpen:
      return OnOpen(message);
    case Kind::kProduce:
      return OnProduce(message);
    case Kind::kEnlist:
      return OnEnlist(message);
    case Kind::kEnlisted:
      return OnEnlisted(message);
    case Kind::kEnd:
      return OnEnd(message);
    case Kind::kMark:
      return OnMark(message);
    case Kind::kMarked:
      core_.Marked(
          {IdOf(message.client), MarkerIn(message), NameOfPartition(message.partition), {}});
      return Decided();
    case Kind::kAdd:
      return OnAdd(message);
    case Kind::kPlain:
      return OnPlain(message);
    case Kind::kOpened:
    case Kind::kAdded:
    case Kind::kProduced:
    case Kind::kEnded:
      return OnReply(message);
  }
}

// Whoever waits for it or for its answer asks again.
void TransactionWorld::Lose(const Message& message) {
  Message again = message;
  again.reason = Reason::INTERNAL;
  again.next = {};
  switch (message.kind) {
    case Kind::kOpened:
      again = {.kind = Kind::kOpen, .client = message.client};
      break;
    case Kind::kProduced:
      again.kind = Kind::kProduce;
      break;
    case Kind::kAdded:
      again.kind = Kind::kAdd;
      break;
    case Kind::kEnded:
      again.kind = Kind::kEnd;
      break;
    case Kind::kEnlist:
    case Kind::kEnlisted: {
      Partition& partition = partitions_[message.partition];
      partition.permits.Refuse(message.pair);
      for (const Message& batch : std::exchange(partition.parked, {})) Send(batch);
      return;
    }
    case Kind::kMarked:
    case Kind::kMark:
      return;  // the coordinator sends it while it is missing
    default:
      break;
  }
  Send(again);
}

// --- The coordinator
// ------------------------------------------------------------------------------

void TransactionWorld::Decided() {
  if (core_.needs_producer_id()) core_.AddProducerId(next_producer_++);
  for (auto& change : core_.TakeChanges()) {
    if (change.value) {
      fold_[change.key] = *change.value;
    } else {
      fold_.erase(change.key);
    }
  }
}

void TransactionWorld::OnOpen(const Message& message) {
  const auto pair = core_.Open(Times(), IdOf(message.client), kDefaultTransactionTimeout);
  VARVE_CHECK(pair.ok());
  Decided();
  Send({.kind = Kind::kOpened, .client = message.client, .pair = *pair});
}

void TransactionWorld::OnEnlist(const Message& message) {
  const absl::Status status = Enlist(&core_, message);
  Decided();
  Message reply = message;
  reply.kind = message.kind == Kind::kAdd ? Kind::kAdded : Kind::kEnlisted;
  if (!status.ok()) reply.reason = ReasonOf(status);
  Send(reply);
}

void TransactionWorld::OnAdd(const Message& message) {
  const auto& decided = core_.ids().at(IdOf(message.client)).decided;
  numbers_.try_emplace({message.pair, message.transaction},
                       decided.empty() ? 1 : decided.back().number + 1);
  OnEnlist(message);
}

void TransactionWorld::OnEnd(const Message& message) {
  const std::string& id = IdOf(message.client);
  const TransactionOutcome outcome = MarkerIn(message).outcome;
  absl::StatusOr<ProducerPair> next = message.pair;
  if (!IsClassic(message.client)) {
    next = core_.End(Times(), id, message.pair, outcome);
  } else if (absl::Status ended = core_.EndClassic(Times(), id, message.pair, outcome);
             !ended.ok()) {
    next = ended;
  }
  // Asked again until the one before is complete.
  if (!next.ok() && ReasonOf(next.status()) == Reason::CONCURRENT_TRANSACTIONS)
    return Send(message);
  Decided();
  Message reply = message;
  reply.kind = Kind::kEnded;
  if (next.ok()) reply.next = *next;
  if (!next.ok()) reply.reason = ReasonOf(next.status());
  Send(reply);
}

// --- Leaders of partitions
// ------------------------------------------------------------------------

void TransactionWorld::Append(Partition* partition, const std::string& batch, uint32_t records) {
  EntryHeader header;
  header.kind = EntryKind::kData;
  header.group = partition->state.position().group;
  header.first_index = header.last_index = partition->state.position().index + 1;
  header.term = Term{1};
  header.base_offset = partition->state.position().next_offset;
  header.last_offset = header.base_offset + (int64_t{records} - 1);
  header.append_time = WallTime{1};
  const absl::Status applied = partition->state.Apply(FrameBuffer::Copy(batch).Seal(header));
  VARVE_CHECK(applied.ok(), applied.message());
}

void TransactionWorld::Admit(const Message& produce) {
  Partition& partition = partitions_[produce.partition];
  const std::string batch = MakeBatch(produce.pair, produce.sequence, /*transactional=*/true);
  const ProducedBatch produced = ProducedBatchOf(*RecordBatchView::Parse(batch));
  const auto verdict = ProducerLedger(partition.state.items()).Judge(produced);
  Message reply = produce;
  reply.kind = Kind::kProduced;
  if (std::holds_alternative<ProducerLedger::Append>(verdict)) {
    const Name name{produce.pair, produce.transaction};
    partition.batches.push_back({produce.batch, produce.pair,
                                 IsClassic(produce.client) ? numbers_.at(name) : 0, name,
                                 partition.state.position().next_offset});
    Append(&partition, batch, 1);
  } else if (const auto* refused = std::get_if<absl::Status>(&verdict)) {
    reply.reason = ReasonOf(*refused);
  }
  Send(reply);
}

void TransactionWorld::OnPlain(const Message& message) {
  Partition& partition = partitions_[message.partition];
  const std::string batch = MakeBatch(message.pair, 0, /*transactional=*/false);
  const ProducedBatch produced = ProducedBatchOf(*RecordBatchView::Parse(batch));
  if (std::holds_alternative<ProducerLedger::Append>(
          ProducerLedger(partition.state.items()).Judge(produced)))
    Append(&partition, batch, 1);
}

void TransactionWorld::OnProduce(const Message& message) {
  Partition& partition = partitions_[message.partition];
  switch (partition.permits.Judge(message.pair, partition.state.items())) {
    case TransactionPermits::Verdict::kPermitted:
      return Admit(message);
    case TransactionPermits::Verdict::kAsk:
      partition.permits.Asked(message.pair);
      Send({.kind = Kind::kEnlist,
            .client = message.client,
            .partition = message.partition,
            .pair = message.pair});
      break;
    case TransactionPermits::Verdict::kAsked:
      break;
  }
  partition.parked.push_back(message);
}

void TransactionWorld::OnEnlisted(const Message& message) {
  Partition& partition = partitions_[message.partition];
  const bool enlisted = message.reason == Reason::INTERNAL;
  if (enlisted) {
    partition.permits.Permit(message.pair);
  } else {
    partition.permits.Refuse(message.pair);
  }
  for (Message batch : std::exchange(partition.parked, {})) {
    const bool permitted = partition.permits.Judge(batch.pair, partition.state.items()) ==
                           TransactionPermits::Verdict::kPermitted;
    if (permitted) {
      Admit(batch);
    } else if (enlisted || batch.pair != message.pair) {
      partition.parked.push_back(batch);
    } else {
      batch.kind = Kind::kProduced;
      batch.reason = message.reason;
      Send(batch);
    }
  }
}

void TransactionWorld::OnMark(const Message& message) {
  Partition& partition = partitions_[message.partition];
  const std::string batch = EncodeMarker(MarkerIn(message), WallTime{1});
  const ProducedBatch produced = ProducedBatchOf(*RecordBatchView::Parse(batch));
  const auto verdict = ProducerLedger(partition.state.items()).Judge(produced);
  if (std::holds_alternative<ProducerLedger::Append>(verdict)) {
    Append(&partition, batch, 1);
    for (Appended& appended : partition.batches)
      appended.marked |= appended.pair == message.pair && appended.number <= message.decision;
  }
  partition.permits.Forget(message.pair);
  // TransactionGate drops the answers to questions that it asked before the marker, and asks again.
  for (Message& asked : messages_)
    if (message.keeps_epoch && asked.kind == Kind::kEnlisted && asked.pair == message.pair &&
        asked.partition == message.partition)
      asked.reason = Reason::LEADER_UNKNOWN;
  std::sort(messages_.begin(), messages_.end());
  Message reply = message;
  reply.kind = Kind::kMarked;
  Send(reply);
}

// --- Producers
// ------------------------------------------------------------------------------------

void TransactionWorld::BeginTransaction(uint8_t client, const ProducerPair& pair) {
  Client& self = clients_[client];
  if (std::exchange(self.pair, pair) != pair || !IsClassic(client)) self.sequences = {};
  self.acked = 0;
  const Plan& plan = PlanOf(setting_, client);
  if (self.transaction == plan.size()) {
    self.stage = Stage::kOver;
    return;
  }
  if (!IsClassic(client)) return SendBatches(client);
  self.stage = Stage::kAdding;
  Send({.kind = Kind::kAdd,
        .client = client,
        .partition = plan[self.transaction].partitions,
        .transaction = self.transaction,
        .pair = pair});
}

void TransactionWorld::SendBatches(uint8_t client) {
  Client& self = clients_[client];
  self.stage = Stage::kSending;
  for (uint8_t i = 0; i < static_cast<uint8_t>(partitions_.size()); ++i)
    if ((PlanOf(setting_, client)[self.transaction].partitions & (1 << i)) != 0)
      Send({.kind = Kind::kProduce,
            .client = client,
            .partition = i,
            .batch = BatchNumber(client, self.transaction, i),
            .sequence = self.sequences[i]++,
            .transaction = self.transaction,
            .pair = self.pair});
}

void TransactionWorld::AskForEnd(uint8_t client, bool commit) {
  Client& self = clients_[client];
  self.stage = Stage::kEnding;
  self.commit = commit;
  Send({.kind = Kind::kEnd,
        .client = client,
        .transaction = self.transaction,
        .commit = commit,
        .pair = self.pair});
}

void TransactionWorld::OnReply(const Message& message) {
  Client& self = clients_[message.client];
  if (message.kind == Kind::kOpened) {
    if (self.stage == Stage::kOpening) BeginTransaction(message.client, message.pair);
    return;
  }
  if (self.stage == Stage::kOver || message.pair != self.pair ||
      message.transaction != self.transaction)
    return;
  const Name name{self.pair, self.transaction};
  const bool ok = message.reason == Reason::INTERNAL;
  if (message.reason == Reason::PRODUCER_FENCED) {
    self.stage = Stage::kOver;
    return;
  }
  if (message.kind == Kind::kAdded) {
    if (self.stage == Stage::kAdding)
      ok ? SendBatches(message.client) : void(self.stage = Stage::kOver);
    return;
  }
  if (message.kind == Kind::kProduced) {
    if (self.stage != Stage::kSending) return;
    if (!ok && IsClassic(message.client)) {  // it would have to ask for a new epoch
      self.stage = Stage::kOver;
      return;
    }
    if (!ok) return AskForEnd(message.client, false);
    acked_[name] = static_cast<uint8_t>(acked_[name] | (1 << message.batch));
    self.acked = static_cast<uint8_t>(self.acked | (1 << message.partition));
    const PlannedTransaction& plan = PlanOf(setting_, message.client)[self.transaction];
    if (self.acked == plan.partitions) AskForEnd(message.client, plan.commit);
    return;
  }
  if (self.stage != Stage::kEnding || message.commit != self.commit) return;
  Told& told = told_[name];
  const bool committed = ok ? message.commit : message.reason == Reason::TRANSACTION_COMMITTED;
  (committed ? told.committed : told.aborted) = true;
  if (!ok && message.commit) return AskForEnd(message.client, false);
  if (!ok) {
    self.stage = Stage::kOver;
    return;
  }
  ++self.transaction;
  BeginTransaction(message.client, message.next);
}

}  // namespace varve::server
