// World: a simulated cluster, the clients that work with it, and the books they share.
#ifndef VARVE_TESTS_SIM_CLUSTER_WORLD_H_
#define VARVE_TESTS_SIM_CLUSTER_WORLD_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "tests/sim/cluster/event_coverage.h"
#include "tests/sim/cluster/group_book.h"
#include "tests/sim/cluster/options.h"
#include "tests/sim/cluster/oracle.h"
#include "tests/sim/cluster/queue_book.h"
#include "tests/sim/cluster/transaction_book.h"
#include "tests/support/server/admin_calls.h"

namespace varve::clustersim {

class ClassicMember;
class CommittedReader;
class CompetingWriter;
class GroupMember;
class IdempotentWriter;
class KeyClients;
class QueueWorker;
class ShareWorker;
class TransactionalWriter;

struct KnownTopic {
  enum class State : uint8_t { kWanted, kExists, kUnwanted, kGone };
  State state = State::kWanted;
  uint32_t partitions = 0;
  bool transactional = false;  // only transactions write to it
  uint32_t replicas = 0;       // by an explicit choice; 0: as the options say
  bool dead_letters = false;   // only the share group writes to it
  bool indexed = false;        // only KeyClients use it
};

// Driven from outside events. Brokers crash through Crash only, so that clients notice.
class World {
 public:
  explicit World(const ClusterOptions& options);
  ~World();

  const ClusterOptions options;
  EventCoverage events;
  server::SimCluster cluster;
  Oracle oracle;
  TransactionBook transactions{oracle};
  GroupBook group{oracle};
  QueueBook queues{oracle};
  const std::unique_ptr<Random> random;
  std::unique_ptr<Executor> executor;  // on which clients act
  std::map<std::string, KnownTopic> topics;
  std::map<Place, MonoTime> acknowledged_at;  // the last write
  // When each transactional writer last ended a transaction, and each queue client got a confirm.
  std::map<std::string, MonoTime> progress_at;
  std::map<std::string, MonoTime> confirmed_at;  // the last message of each queue
  // Whose files were damaged; it is judged when all has healed.
  std::optional<size_t> damaged;
  std::set<size_t> failing;          // whose disks fail, until they are replaced
  std::set<size_t> had_read_errors;  // and kept running
  std::set<size_t> removed;          // from the cluster, by the operator
  // Several brokers vote on metadata: before, the disk of the only one must not be lost.
  bool formed = false;
  std::set<GroupId> growing;  // likewise, until three vote in these and are there
  uint64_t operations = 0;
  uint64_t moves = 0;  // that were decided

  // Something that a client did or was told: part of the hash.
  void Note(std::string_view what, uint64_t detail) { cluster.scheduler.Trace(what, detail); }
  [[nodiscard]] MonoTime Now() const { return cluster.scheduler.Now(); }
  [[nodiscard]] bool Serves(size_t node) { return cluster.node(node).ready(); }
  void Crash(size_t node, bool power_loss);
  // The brokers that were not removed.
  [[nodiscard]] std::vector<size_t> Members() const;
  // Starts one more broker, and returns its position.
  size_t AddBroker();

  // A place of a topic that exists and is not for transactions; nullopt when there is none.
  std::optional<Place> AnyPlace();
  std::vector<Place> Places(bool transactional = false) const;
  void WantTopic();

  // The broker to ask about a place, or for "" the controller; by what was heard last.
  size_t Route(const std::string& what);
  void Learn(const std::string& what, size_t asked, const absl::Status& status);
  static std::string RouteOf(const Place& place) {
    return StrCat(place.topic, "/", place.partition);
  }

  // `use` is called exactly once, on the clients' executor: with the answer, or with
  // OUTCOME_UNKNOWN when the broker died or nothing came in time.
  template <class Answer, class Request>
  void Call(size_t node,
            void (server::BrokerService::*method)(server::RequestContext, Request,
                                                  server::Reply<Answer>),
            Request request, std::function<void(absl::StatusOr<Answer>)> use) {
    CallAt<Answer>(node, &server::Broker::service, method, std::move(request), std::move(use));
  }
  template <class Answer, class Service, class Request>
  void CallAt(size_t node, Service& (server::Broker::*service)(),
              void (Service::*method)(server::RequestContext, Request, server::Reply<Answer>),
              Request request, std::function<void(absl::StatusOr<Answer>)> use) {
    ++operations;
    const uint64_t id = ++last_request_;
    requests_[id] = {node, [use](const absl::Status& lost) { use(lost); }};
    executor->RunAt(Now() + options.request_timeout + kSecond, [this, id] { Lose(id); });
    server::RequestContext context = cluster.Context(options.request_timeout);
    ((cluster.node(node).broker().*service)().*method)(
        std::move(context), std::move(request),
        [this, id, use = std::move(use)](absl::StatusOr<Answer> answer) mutable {
          executor->RunAt(Now() + kReplyDelay,
                          [this, id, use = std::move(use), answer = std::move(answer)]() mutable {
                            if (requests_.erase(id) > 0) use(std::move(answer));
                          });
        });
  }
  [[nodiscard]] size_t under_way() const { return requests_.size(); }
  // What some client still waits for. Empty when every batch of the idempotent writers has been
  // acknowledged, every transaction has ended, and the group is through everything.
  [[nodiscard]] std::string Outstanding() const;
  // Batches that they sent again.
  [[nodiscard]] uint64_t repeated() const;
  // Requests about transactions that arrived once more.
  [[nodiscard]] uint64_t late() const;

  // Somebody else is to lead the partition.
  void Transfer(const Place& place);
  // Of the partitions of an internal topic, any one.
  void TransferAny(std::string_view topic);

  // Clients act, each in its own time, until Rest; then what is under way ends, and topics become
  // what is wanted of them.
  void Work();
  void Rest() { working_ = false; }
  // Ends the consumer group and the queue clients, whose books would not survive a loss of data.
  void DismissGroupAndQueues();
  [[nodiscard]] bool has_group() const { return options.group_members > 0 && !dismissed_; }
  [[nodiscard]] bool has_queues() const { return options.queues && !dismissed_; }
  // One batch, to whom the clients take for the leader; also while they rest. Each value has
  // `padding` bytes more than usual.
  void Produce(const Place& place, uint32_t padding = 0);
  // Within one event of the broker that answered: what it let somebody read must be committed.
  void CheckCommitted(size_t node, const Place& place, Offset end);

 private:
  static constexpr Nanos kReplyDelay = 100 * kMicrosecond;
  struct Request {
    size_t node;
    std::function<void(const absl::Status&)> lose;
  };
  struct Reader {
    std::map<Place, server::ReadPoint> next;
    bool waits = false;
  };
  void Lose(uint64_t id);
  void Arm(bool tends, std::function<void()> act);
  void ArmQueueWorker(QueueWorker* worker);
  // clients.cc
  void Write(uint32_t writer);
  void Trim(const Place& place);
  void Read(Reader& reader);
  void TakeRead(Reader& reader, const Place& place, size_t node, const server::FetchResult& result);
  void TendTopics();
  // moves.cc
  void Operate(const Place& place);
  std::vector<NodeId> AnyNodes(size_t count);
  void Move(const Place& place);
  void Release(const std::string& topic);
  void AddPartition(const std::string& topic);
  void CompactOwnLogs();

  std::map<uint64_t, Request> requests_;
  uint64_t last_request_ = 0;
  std::map<std::string, size_t> routes_;
  std::vector<std::unique_ptr<Reader>> readers_;
  std::vector<std::unique_ptr<IdempotentWriter>> idempotent_writers_;
  std::vector<std::unique_ptr<CompetingWriter>> competing_writers_;
  std::vector<std::unique_ptr<TransactionalWriter>> transactional_writers_;
  std::unique_ptr<CommittedReader> committed_reader_;
  std::unique_ptr<KeyClients> key_clients_;
  std::vector<std::unique_ptr<GroupMember>> group_members_;
  std::vector<std::unique_ptr<ClassicMember>> classic_members_;
  std::vector<std::unique_ptr<ShareWorker>> share_workers_;
  std::vector<std::unique_ptr<QueueWorker>> queue_workers_;
  std::map<Place, uint32_t> producing_;
  uint32_t topics_made_ = 0;
  bool tending_ = false;
  bool working_ = false;
  bool armed_ = false;
  bool dismissed_ = false;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_WORLD_H_
