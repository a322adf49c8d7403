// TransactionExplorer: every order in which the messages of a few transactions can arrive.
#ifndef VARVE_TESTS_SERVER_TRANSACTIONS_TRANSACTION_EXPLORER_H_
#define VARVE_TESTS_SERVER_TRANSACTIONS_TRANSACTION_EXPLORER_H_

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/log/derived_state.h"
#include "common/log/producer_state.h"
#include "server/transactions/transaction_core.h"
#include "server/transactions/transaction_permits.h"

namespace varve::server {

// Two producers, two partitions, the coordinator and what is under way between them. The decisions
// are those of the production code: TransactionCore, TransactionPermits, ProducerLedger and the
// folds of the derived state. A value: each step makes another one.
class TransactionWorld {
 public:
  enum class Kind : uint8_t {
    kOpen,
    kOpened,
    kProduce,
    kProduced,
    kEnlist,
    kEnlisted,
    kEnd,
    kEnded,
    kMark,
    kMarked,
    kAdd,  // classic: the producer adds its partitions itself
    kAdded,
    kPlain  // an idempotent batch outside any transaction
  };
  // Which fields count follows from the kind.
  struct Message {
    Kind kind = Kind::kOpen;
    uint8_t client = 0;
    uint8_t partition = 0;
    uint8_t batch = 0;  // names a batch for ever
    uint8_t sequence = 0;
    uint8_t transaction = 0;  // of the client's plan; brokers do not see it
    bool commit = false;
    bool keeps_epoch = false;
    uint64_t decision = 0;
    Reason reason = Reason::INTERNAL;  // of a refusal; INTERNAL: there is none
    ProducerPair pair, next;
    auto operator<=>(const Message&) const = default;
  };
  // How often what is rare may happen in one history.
  struct Budget {
    int8_t repeated = 1, lost = 1, new_coordinator = 1, new_leader = 1, timeout = 1;
    int8_t plain = 0;  // batches that a producer sends under its pair without a transaction
  };
  struct Setting {
    bool own_ids = false;  // transactional ids; else both are instances of one producer
    int16_t last_epoch = kLastTransactionEpoch;  // as TransactionCore
    // The first producer follows the classic protocol. Its requests to add partitions and to end a
    // transaction are never delayed into its next one: the protocol has no defence against that.
    bool classic = false;
    bool alone = false;  // the second producer never begins
  };
  TransactionWorld(const Setting& setting, const Budget& budget);

  // The worlds that one event makes of this one.
  [[nodiscard]] std::vector<TransactionWorld> Next() const;
  // What is wrong now; empty: nothing.
  [[nodiscard]] std::string Violation() const;
  // The same, after everybody but brokers went away for ever and all timeouts are over.
  [[nodiscard]] std::string ViolationWhenAlone() const;
  [[nodiscard]] uint64_t Hash() const;
  [[nodiscard]] size_t under_way() const { return messages_.size(); }

 private:
  enum class Stage : uint8_t { kNew, kOpening, kAdding, kSending, kEnding, kOver };
  struct Client {
    Stage stage = Stage::kNew;
    uint8_t transaction = 0;  // of its plan
    bool commit = false;      // what it asked for last
    uint8_t acked = 0;        // batches of this transaction
    ProducerPair pair;
    std::array<uint8_t, 2> sequences{};  // the next one in each partition
    auto operator<=>(const Client&) const = default;
  };
  // Names a transaction, also among the classic ones of one pair.
  using Name = std::pair<ProducerPair, uint8_t>;
  struct Appended {
    uint8_t batch;
    ProducerPair pair;
    uint64_t number;  // that the decision about its transaction has, or will have
    Name name;
    Offset offset;
    bool marked = false;  // the log has the marker of its transaction
  };
  struct Partition {
    DerivedState state;
    TransactionPermits permits;
    std::vector<Message> parked;  // batches that wait for the coordinator
    std::vector<Appended> batches;
  };
  struct Told {
    bool committed = false;
    bool aborted = false;
  };

  static TopicPartition NameOfPartition(uint8_t partition);
  static Message MarkOf(const MissingMarker& missing);
  [[nodiscard]] const std::string& IdOf(uint8_t client) const;
  void AddDeliveries(std::vector<TransactionWorld>* out) const;
  void AddFailures(std::vector<TransactionWorld>* out) const;
  void Send(const Message& message);
  void Deliver(const Message& message);
  void Lose(const Message& message);
  void Append(Partition* partition, const std::string& batch, uint32_t records);
  void Decided();  // what the coordinator decided is durable
  void OnOpen(const Message& message);
  void OnProduce(const Message& message);
  void OnAdd(const Message& message);
  void OnPlain(const Message& message);
  void OnEnlist(const Message& message);
  void OnEnlisted(const Message& message);
  void OnEnd(const Message& message);
  void OnMark(const Message& message);
  void OnReply(const Message& message);
  void BeginTransaction(uint8_t client, const ProducerPair& pair);
  void SendBatches(uint8_t client);
  [[nodiscard]] bool IsClassic(uint8_t client) const { return setting_.classic && client == 0; }
  [[nodiscard]] absl::Status Enlist(TransactionCore* core, const Message& message) const;
  void AskForEnd(uint8_t client, bool commit);
  void Admit(const Message& produce);
  [[nodiscard]] bool Waits(const Message& message) const;
  [[nodiscard]] bool IsUnderWay(const Message& mark) const;
  [[nodiscard]] std::string ViolationIn(uint8_t partition) const;
  // Batches that readers of committed records get, as bits.
  [[nodiscard]] std::map<Name, uint8_t> Visible() const;
  [[nodiscard]] TransactionTimes Times() const { return {MonoTime{1}, WallTime{1}}; }

  Setting setting_;
  int64_t next_producer_ = 1'000;
  std::map<std::string, std::string> fold_;  // the coordinator's log
  TransactionCore core_;
  std::vector<Partition> partitions_;
  std::array<Client, 2> clients_;
  std::vector<Message> messages_;  // sorted
  std::map<Name, Told> told_;
  std::map<Name, uint8_t> acked_;  // batches, as bits
  // Of each transaction that has added a partition: the number that its decision gets.
  std::map<Name, uint64_t> numbers_;
  Budget left_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_TRANSACTIONS_TRANSACTION_EXPLORER_H_
