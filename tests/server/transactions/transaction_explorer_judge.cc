// TransactionWorld: what must hold in it.
#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"
#include "tests/server/transactions/transaction_explorer.h"

namespace varve::server {
namespace {

// `number` 0: the only transaction of the pair.
const DecidedTransaction* FindDecided(const TransactionCore& core, const ProducerPair& pair,
                                      uint64_t number) {
  for (const auto& [id, known] : core.ids())
    for (const DecidedTransaction& decided : known.decided)
      if (decided.pair == pair && (number == 0 || decided.number == number)) return &decided;
  return nullptr;
}

bool WillBeMarked(const TransactionCore& core, const ProducerPair& pair,
                  const TopicPartition& partition) {
  return std::any_of(core.ids().begin(), core.ids().end(), [&](const auto& named) {
    const TransactionalId& known = named.second;
    return (known.pair == pair && known.enlisted.contains(partition)) ||
           (known.unmarked.contains(partition) && known.decided.back().pair == pair);
  });
}

}  // namespace

std::map<TransactionWorld::Name, uint8_t> TransactionWorld::Visible() const {
  std::map<Name, uint8_t> out;
  for (const Partition& partition : partitions_) {
    const TransactionVerdicts known = VerdictsIn(partition.state.items());
    for (const Appended& batch : partition.batches)
      if (batch.offset < known.undecided_from &&
          !IsAborted(partition.state.items(), batch.pair, batch.offset))
        out[batch.name] = static_cast<uint8_t>(out[batch.name] | (1 << batch.batch));
  }
  return out;
}

std::string TransactionWorld::ViolationIn(uint8_t partition) const {
  uint64_t seen = 0;
  Offset stable = TransactionVerdicts().undecided_from;
  for (const Appended& batch : partitions_[partition].batches) {
    if ((seen & (1 << batch.batch)) != 0) return StrCat("batch ", batch.batch, " is there twice");
    seen |= 1 << batch.batch;
    if (batch.marked) continue;
    stable = std::min(stable, batch.offset);
    // Otherwise nobody would ever end it.
    if (!WillBeMarked(core_, batch.pair, NameOfPartition(partition)))
      return StrCat("partition ", partition, " has an open transaction that will get no marker");
  }
  if (VerdictsIn(partitions_[partition].state.items()).undecided_from != stable)
    return StrCat("the last stable offset of partition ", partition, " is wrong");
  return {};
}

std::string TransactionWorld::Violation() const {
  for (uint8_t i = 0; i < static_cast<uint8_t>(partitions_.size()); ++i)
    if (std::string why = ViolationIn(i); !why.empty()) return why;
  const std::map<Name, uint8_t> visible = Visible();
  for (const auto& [name, batches] : visible) {
    const ProducerPair& pair = name.first;
    const auto number = numbers_.find(name);
    const DecidedTransaction* decided =
        FindDecided(core_, pair, number == numbers_.end() ? 0 : number->second);
    if (decided == nullptr || decided->outcome == TransactionOutcome::kAborted)
      return StrCat("records of a transaction that is not committed are visible, producer ",
                    pair.producer, " epoch ", pair.epoch);
  }
  for (const auto& [pair, told] : told_) {
    if (told.committed && told.aborted) return "a producer was told both outcomes";
    if (told.aborted && visible.contains(pair))
      return "records are visible whose producer was told that they are not";
  }
  return {};
}

std::string TransactionWorld::ViolationWhenAlone() const {
  TransactionWorld alone = *this;
  alone.messages_.clear();
  // One that needs a producer id may have to wait for it.
  for (; alone.core_.has_open(); alone.Decided())
    alone.core_.EndOverdue({MonoTime{} + kMaxTransactionTimeout + kSecond, WallTime{1}});
  for (const MissingMarker& missing : alone.core_.MissingMarkers()) {
    alone.OnMark(MarkOf(missing));
    alone.core_.Marked(missing);
  }
  if (std::string why = alone.Violation(); !why.empty()) return why;
  for (const Partition& partition : alone.partitions_)
    if (FirstOpenTransaction(partition.state.items())) return "a transaction stays open for ever";
  std::map<Name, uint8_t> visible = alone.Visible();
  for (const auto& [pair, told] : told_) {
    const auto acked = acked_.find(pair);
    if (told.committed && acked != acked_.end() && visible[pair] != acked->second)
      return "a committed transaction is torn";
  }
  return {};
}

uint64_t TransactionWorld::Hash() const {
  std::vector<uint64_t> words;
  const auto add = [&](const auto& value) { words.push_back(absl::HashOf(value)); };
  add(fold_);
  for (const Partition& partition : partitions_) {
    words.push_back(partition.state.digest().sum[0]);
    words.push_back(partition.state.digest().sum[1]);
    add(partition.permits);
    for (const Appended& batch : partition.batches) words.push_back(batch.batch);
    for (const Message& batch : partition.parked) words.push_back(batch.batch + 100u);
  }
  // What the coordinator knows beside its log follows from that, unless it is wrong.
  for (const auto& [id, known] : core_.ids())
    add(std::tuple(known.enlisted.size(), known.unmarked.size(), known.pair.producer,
                   known.pair.epoch));
  for (const Client& client : clients_)
    add(std::tuple(static_cast<int>(client.stage), client.transaction, client.commit, client.acked,
                   client.pair.producer, client.pair.epoch));
  for (const Message& m : messages_)
    add(std::tuple(static_cast<int>(m.kind), m.client, m.partition, m.batch, m.transaction,
                   m.commit, m.decision, static_cast<int>(m.reason), m.pair.producer, m.pair.epoch,
                   m.next.producer, m.next.epoch));
  for (const auto& [name, told] : told_)
    add(std::tuple(name.first.producer, name.first.epoch, name.second, told.committed,
                   told.aborted));
  add(std::tuple(left_.repeated, left_.lost, left_.new_coordinator, left_.new_leader, left_.timeout,
                 left_.plain));
  return absl::HashOf(words);
}

}  // namespace varve::server
