#include "tests/sim/cluster/key_clients.h"

#include <utility>
#include <vector>

namespace varve::clustersim {
namespace {

constexpr char kKeyedTransactionalId[] = "keyed-writer";
constexpr uint32_t kMostKeyCalls = 4;

}  // namespace

// A random broker may be a deposed leader.
std::optional<size_t> KeyClients::ChooseBroker() {
  if (world_.topics.at(kIndexedTopic).state != KnownTopic::State::kExists) return std::nullopt;
  const size_t node = world_.random->OneIn(3) ? world_.random->Below(world_.cluster.size())
                                              : world_.Route(kIndexedTopic);
  return world_.Serves(node) ? std::optional(node) : std::nullopt;
}

void KeyClients::NoteOffset(uint64_t id, int64_t offset) {
  const int64_t first = offsets_.emplace(id, offset).first->second;
  if (first != offset) world_.oracle.Violate("id ", id, " is at offsets ", first, " and ", offset);
  acknowledged_[id % kKeyOfTransactions].insert(offset);
}

void KeyClients::StoreOnce() {
  const std::optional<size_t> node = ChooseBroker();
  if (!node || storing_[*node] >= kMostKeyCalls) return;
  if (world_.random->OneIn(2)) ++newest_id_;
  const uint64_t id = world_.random->OneIn(10) ? world_.random->Below(newest_id_)
                                               : newest_id_ - world_.random->Below(3);
  v1::ProduceOnceRequest request;
  request.set_topic(kIndexedTopic);
  v1::IdentifiedRecord& record = *request.add_records();
  record.set_id(StrCat(id));
  record.mutable_record()->set_key(StrCat(id % kKeyOfTransactions));
  record.mutable_record()->set_value(record.id());
  const auto answered = [this, id, node](const absl::StatusOr<v1::ProduceOnceReply>& reply) {
    --storing_[*node];
    const absl::Status status = server::ItemStatusOf(reply);
    world_.Note("stored once", id * 256 + static_cast<uint64_t>(ReasonOf(status)));
    world_.Learn(kIndexedTopic, *node, status);
    if (!status.ok()) return;
    NoteOffset(id, reply->results(0).offset());
    if (reply->results(0).duplicate()) return;
    // The former leader may not know yet that it was replaced.
    if (const size_t former = std::exchange(last_leader_, *node);
        former != *node && world_.Serves(former))
      ReadLatest(former, id % kKeyOfTransactions);
  };
  for (int callers = world_.random->OneIn(4) ? 2 : 1; callers > 0; --callers) {
    ++storing_[*node];
    world_.Call<v1::ProduceOnceReply>(
        *node, &server::BrokerService::CallAdmin<v1::ProduceOnceRequest, v1::ProduceOnceReply>,
        request, answered);
  }
}

// After any failure it begins as a new instance, which aborts what the former one has left open.
void KeyClients::Transact() {
  if (transacting_ || world_.topics.at(kIndexedTopic).state != KnownTopic::State::kExists) return;
  const size_t node = world_.Route(stage_ == Stage::kReady ? kIndexedTopic : kKeyedTransactionalId);
  if (!world_.Serves(node)) return;
  transacting_ = true;
  if (stage_ == Stage::kNew) return OpenProducer(node);
  stage_ == Stage::kReady ? SendInTransaction(node) : EndTransaction(node);
}

void KeyClients::OpenProducer(size_t node) {
  const auto timeout_ms = static_cast<uint32_t>(world_.options.request_timeout / kMillisecond);
  world_.Call<server::InitProducerReply>(
      node, &server::BrokerService::InitProducer,
      server::InitProducerRequest{kKeyedTransactionalId, timeout_ms, {}},
      [this, node](const absl::StatusOr<server::InitProducerReply>& reply) {
        transacting_ = false;
        world_.Learn(kKeyedTransactionalId, node, reply.status());
        if (!reply.ok()) return;
        pair_ = {reply->producer_id, reply->producer_epoch};
        sequence_ = 0;
        stage_ = Stage::kReady;
      });
}

void KeyClients::SendInTransaction(size_t node) {
  server::ProduceRequest request;
  request.topic = kIndexedTopic;
  request.transactional_id = kKeyedTransactionalId;
  request.items.push_back({PartitionId(0),
                           std::vector<server::PlainRecord>{{StrCat(kKeyOfTransactions), "t"}},
                           pair_, sequence_++});
  world_.Call<server::ProduceReply>(
      node, &server::BrokerService::Produce, std::move(request),
      [this, node](const absl::StatusOr<server::ProduceReply>& reply) {
        transacting_ = false;
        const absl::Status status = reply.ok() ? reply->results.at(0).status : reply.status();
        world_.Learn(kIndexedTopic, node, status);
        stage_ = status.ok() ? Stage::kSent : Stage::kNew;
        if (status.ok()) open_offset_ = reply->results[0].base_offset.value();
      });
}

void KeyClients::EndTransaction(size_t node) {
  const bool commit = !world_.random->OneIn(3);
  if (commit) asked_to_commit_.insert(open_offset_);
  world_.CallAt<server::EndTransactionReply>(
      node, &server::Broker::transactions, &server::TransactionService::EndTransaction,
      server::EndTransactionRequest{kKeyedTransactionalId, pair_, commit, {}, false},
      [this, node, commit](const absl::StatusOr<server::EndTransactionReply>& reply) {
        transacting_ = false;
        world_.Learn(kKeyedTransactionalId, node, reply.status());
        stage_ = reply.ok() ? Stage::kReady : Stage::kNew;
        if (!reply.ok()) return;
        if (std::exchange(pair_, reply->next) != reply->next) sequence_ = 0;
        if (!commit) return;
        acknowledged_[kKeyOfTransactions].insert(open_offset_);
        // The marker may still be on its way.
        if (const auto reader = ChooseBroker()) ReadLatest(*reader, kKeyOfTransactions);
      });
}

void KeyClients::Read(bool working) {
  const std::optional<size_t> node = ChooseBroker();
  if (!node || reading_ >= (working ? kMostKeyCalls : 1)) return;
  if (!working) return done() ? void() : ReadHistory(*node, final_reads_, /*final=*/true);
  const uint64_t key = world_.random->Below(kKeys);
  world_.random->OneIn(20) ? ReadHistory(*node, key, /*final=*/false) : ReadLatest(*node, key);
}

void KeyClients::CheckShown(uint64_t key, const v1::PlainRecord& record) {
  if (record.key() != StrCat(key))
    return world_.oracle.Violate("a read of key ", key, " has got key ", record.key());
  if (key != kKeyOfTransactions) return NoteOffset(std::stoull(record.value()), record.offset());
  if (!asked_to_commit_.contains(record.offset()))
    world_.oracle.Violate("a read by key shows offset ", record.offset(), ", which is uncommitted");
}

void KeyClients::ReadLatest(size_t node, uint64_t key) {
  v1::ReadKeysRequest request;
  request.set_topic(kIndexedTopic);
  request.add_keys()->set_key(StrCat(key));
  const int64_t least = acknowledged_[key].empty() ? -1 : *acknowledged_[key].rbegin();
  ++reading_;
  world_.Call<v1::ReadKeysReply>(
      node, &server::BrokerService::CallAdmin<v1::ReadKeysRequest, v1::ReadKeysReply>, request,
      [this, node, key, least](const absl::StatusOr<v1::ReadKeysReply>& reply) {
        --reading_;
        world_.Note("read key", key * 256 + static_cast<uint64_t>(ReasonOf(reply.status())));
        if (!reply.ok()) return;
        const v1::KeyResult& result = reply->results(0);
        if (result.has_latest()) CheckShown(key, result.latest().record());
        if ((result.has_latest() ? result.latest().record().offset() : -1) < least)
          world_.oracle.Violate("a read of key ", key, " at broker ", node + 1, " misses offset ",
                                least, ", which was acknowledged before it");
      });
}

void KeyClients::ReadHistory(size_t node, uint64_t key, bool final) {
  v1::ReadKeyHistoryRequest request;
  request.set_topic(kIndexedTopic);
  request.set_key(StrCat(key));
  request.set_page_size(1000);
  ++reading_;
  world_.Call<v1::ReadKeyHistoryReply>(
      node, &server::BrokerService::CallAdmin<v1::ReadKeyHistoryRequest, v1::ReadKeyHistoryReply>,
      request,
      [this, node, key, final,
       missing = acknowledged_[key]](const absl::StatusOr<v1::ReadKeyHistoryReply>& reply) mutable {
        --reading_;
        world_.Learn(kIndexedTopic, node, reply.status());
        if (!reply.ok()) return;
        if (final) ++final_reads_;
        for (const v1::StoredRecord& stored : reply->records()) {
          CheckShown(key, stored.record());
          missing.erase(stored.record().offset());
        }
        if (!missing.empty() && reply->next_page_token().empty())
          world_.oracle.Violate("the history of key ", key, " lacks offset ", *missing.begin());
      });
}

}  // namespace varve::clustersim
