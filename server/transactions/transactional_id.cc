#include "server/transactions/transactional_id.h"

#include <algorithm>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "varve/state/v1/transaction.pb.h"

namespace varve::server {
namespace {

namespace state = varve::state::v1;

constexpr uint8_t kKeyVersion = 1;
constexpr std::string_view kDefaultNamespace = "default";

absl::Status NoTransactionValue(std::string_view what, size_t bytes) {
  return MakeError(Reason::DATA_LOSS, "the value of ", what, " makes no sense (", bytes, " bytes)");
}

template <class Message>
bool ParseValue(std::string_view value, Message* out) {
  return out->ParseFromArray(value.data(), static_cast<int>(value.size()));
}

absl::StatusOr<ProducerPair> ReadPair(int64_t producer, uint32_t epoch) {
  if (producer < 0 || epoch > INT16_MAX)
    return MakeError(Reason::DATA_LOSS, "producer ", producer, ", epoch ", epoch, " is none");
  return ProducerPair{producer, static_cast<int16_t>(epoch)};
}

absl::StatusOr<DecidedTransaction> ReadDecided(const state::DecidedTransaction& in) {
  DecidedTransaction out;
  VARVE_ASSIGN_OR_RETURN(out.pair, ReadPair(in.producer_id(), in.producer_epoch()));
  VARVE_ASSIGN_OR_RETURN(out.next, ReadPair(in.next_producer_id(), in.next_producer_epoch()));
  if (!state::TransactionDecider_IsValid(in.by()))
    return MakeError(Reason::DATA_LOSS, "a stored transaction has the unknown end cause ",
                     static_cast<int>(in.by()));
  out.outcome = in.committed() ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted;
  out.by = static_cast<TransactionDecider>(in.by());
  out.number = in.number();
  out.decided = WallTime(in.decided_ms());
  return out;
}

// What follows type and version.
bool ReadEnlistmentKey(ByteReader& in, TransactionKey* key) {
  key->pair.producer = in.GetBig<int64_t>();
  key->pair.epoch = in.GetBig<int16_t>();
  key->partition.topic.Read(in.GetBytes(key->partition.topic.bytes.size()));
  key->partition.partition = PartitionId(in.GetBig<uint32_t>());
  return in.ok() && key->pair.producer >= 0 && key->pair.epoch >= 0;
}

}  // namespace

std::string_view NameOf(TransactionDecider decider) {
  switch (decider) {
    case TransactionDecider::kProducer:
      return "its producer";
    case TransactionDecider::kTimeout:
      return "its timeout";
    case TransactionDecider::kSuccessor:
      return "a newer instance of its producer";
    case TransactionDecider::kOperator:
      return "an operator";
  }
  return "nobody";
}

const DecidedTransaction* TransactionalId::Find(const ProducerPair& of) const {
  const auto at = std::find_if(decided.begin(), decided.end(), [&](const DecidedTransaction& one) {
    return one.pair == of && !one.keeps_epoch();
  });
  return at == decided.end() ? nullptr : &*at;
}

bool TransactionalId::Succeeds(const ProducerPair& former) const {
  if (previous.exists() && former == previous) return true;
  const DecidedTransaction* last = Find(former);
  return last != nullptr && last->next == pair && last->by != TransactionDecider::kSuccessor;
}

std::string EncodeTransactionKey(const TransactionKey& key) {
  std::string out = {static_cast<char>(key.type), static_cast<char>(kKeyVersion)};
  if (key.type == TransactionEntity::kTransactionalId) {
    out.push_back(static_cast<char>(kDefaultNamespace.size()));
    out.append(kDefaultNamespace);
    return out.append(key.id);
  }
  AppendBig(&out, static_cast<uint64_t>(key.pair.producer));
  AppendBig(&out, static_cast<uint16_t>(key.pair.epoch));
  out += key.partition.topic.view();
  AppendBig(&out, key.partition.partition.value());
  return out;
}

absl::StatusOr<TransactionKey> DecodeTransactionKey(std::string_view bytes) {
  ByteReader in(bytes);
  const auto type = in.Get<uint8_t>();
  const auto version = in.Get<uint8_t>();
  if (type < 1 || type > static_cast<uint8_t>(TransactionEntity::kEnlistment) ||
      version != kKeyVersion)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "key of type ", +type, " version ", +version,
                     " among the transactions is not known to this version");
  TransactionKey key;
  key.type = static_cast<TransactionEntity>(type);
  bool good = false;
  if (key.type == TransactionEntity::kEnlistment) {
    good = ReadEnlistmentKey(in, &key);
  } else if (in.GetBytes(in.Get<uint8_t>()) == kDefaultNamespace) {  // the only one that exists
    key.id = std::string(in.GetBytes(in.remaining()));
    good = !key.id.empty();
  }
  if (!good || !in.ok() || in.remaining() != 0)
    return MakeError(Reason::DATA_LOSS, "a key of type ", +type, " among the transactions has ",
                     bytes.size(), " bytes that are not one");
  return key;
}

std::string TransactionalIdValue(const TransactionalId& id) {
  state::TransactionalIdValue value;
  value.set_producer_id(id.pair.producer);
  value.set_producer_epoch(static_cast<uint32_t>(id.pair.epoch));
  value.set_timeout_ms(static_cast<uint32_t>(id.timeout / kMillisecond));
  value.set_changed_ms(id.changed.value());
  value.set_begun_ms(id.begun.value());
  value.set_metadata_index(id.metadata.value());
  if (id.previous.exists()) {
    value.set_previous_producer_id(id.previous.producer);
    value.set_previous_producer_epoch(static_cast<uint32_t>(id.previous.epoch));
  }
  for (const DecidedTransaction& one : id.decided) {
    if (one.keeps_epoch()) value.set_protocol(state::TRANSACTION_PROTOCOL_CLASSIC);
    state::DecidedTransaction* to = value.add_decided();
    to->set_producer_id(one.pair.producer);
    to->set_producer_epoch(static_cast<uint32_t>(one.pair.epoch));
    to->set_committed(one.outcome == TransactionOutcome::kCommitted);
    to->set_by(static_cast<state::TransactionDecider>(one.by));
    to->set_next_producer_id(one.next.producer);
    to->set_next_producer_epoch(static_cast<uint32_t>(one.next.epoch));
    to->set_decided_ms(one.decided.value());
    to->set_number(one.number);
  }
  return value.SerializeAsString();
}

absl::StatusOr<TransactionalId> ReadTransactionalIdValue(std::string_view value) {
  state::TransactionalIdValue in;
  if (!ParseValue(value, &in)) return NoTransactionValue("a transactional id", value.size());
  if (!state::TransactionProtocol_IsValid(in.protocol()))
    return MakeError(Reason::UNSUPPORTED_FEATURE, "a transactional id follows protocol ",
                     static_cast<int>(in.protocol()), ", which is not known to this version");
  if (in.prepared())
    return MakeError(
        Reason::UNSUPPORTED_FEATURE,
        "a transaction is prepared for a two-phase commit, which this version cannot do");
  TransactionalId out;
  VARVE_ASSIGN_OR_RETURN(out.pair, ReadPair(in.producer_id(), in.producer_epoch()));
  if (in.has_previous_producer_id()) {
    VARVE_ASSIGN_OR_RETURN(out.previous,
                           ReadPair(in.previous_producer_id(), in.previous_producer_epoch()));
  }
  out.timeout = in.timeout_ms() * kMillisecond;
  out.changed = WallTime(in.changed_ms());
  out.begun = WallTime(in.begun_ms());
  out.metadata = Index(in.metadata_index());
  for (const state::DecidedTransaction& one : in.decided()) {
    VARVE_ASSIGN_OR_RETURN(DecidedTransaction read, ReadDecided(one));
    out.decided.push_back(read);
  }
  return out;
}

std::string EnlistmentValue(WallTime enlisted) {
  state::EnlistmentValue value;
  value.set_enlisted_ms(enlisted.value());
  return value.SerializeAsString();
}

absl::StatusOr<WallTime> ReadEnlistmentValue(std::string_view value) {
  state::EnlistmentValue in;
  if (!ParseValue(value, &in)) return NoTransactionValue("an enlistment", value.size());
  return WallTime(in.enlisted_ms());
}

}  // namespace varve::server
