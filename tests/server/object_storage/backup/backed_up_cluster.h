// BackedUpCluster: simulated brokers with a simulated object store, and the calls that tests make.
#ifndef VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_BACKED_UP_CLUSTER_H_
#define VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_BACKED_UP_CLUSTER_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/object_storage/backup/engine/broker_backup.h"
#include "server/object_storage/backup/restore/cluster_restore.h"
#include "tests/server/object_storage/backup/backup_calls.h"
#include "tests/support/object_store/sim_object_store.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {

using StoredObjects = std::map<std::string, std::string>;
using ReadRecords = std::vector<PlainRecord>;

class WithDefect {
 public:
  explicit WithDefect(Defect defect) { planted_defect = defect; }
  ~WithDefect() { planted_defect = Defect::kNone; }
  WithDefect(const WithDefect&) = delete;
  WithDefect& operator=(const WithDefect&) = delete;
};

// One record for partition 0.
struct SentRecord {
  std::string topic;
  std::string value;
  std::optional<std::string> key = {};
  std::string transactional_id = {};
  ProducerPair pair = {};
  [[nodiscard]] ProduceRequest Request() const {
    ProduceRequest request;
    request.topic = topic;
    request.transactional_id = transactional_id;
    PlainRecord record;
    record.key = key;
    record.value = value;
    request.items.push_back(
        {PartitionId(0), ReadRecords{record}, pair, pair.exists() ? 0 : kNoSequence});
    return request;
  }
};

// Repeats a call at one broker after another, as a client that follows hints does.
class BackedUpCluster {
 public:
  static constexpr int kAttempts = 1500;

  // With `restore`, the brokers start from a copy of `objects`.
  BackedUpCluster(uint64_t seed, size_t nodes, BackupSettings backup,
                  std::optional<RestoreOptions> restore = {}, const StoredObjects& objects = {})
      : sim(seed, nodes, Options(std::move(backup), std::move(restore))),
        timers(sim.scheduler.NewExecutor("clients")) {
    bucket_.emplace(sim.scheduler.clock(), seed).objects() = objects;
  }

  SimBucket& bucket() { return *bucket_; }
  [[nodiscard]] WallTime Wall() { return sim.scheduler.clock().Wall(); }
  // Runs until all brokers are ready, or one has failed to start.
  absl::Status AwaitStart() {
    absl::Status failure;
    const bool ended = sim.scheduler.RunUntil(
        [&] {
          bool ready = true;
          for (size_t i = 0; i < sim.size(); ++i) {
            failure.Update(sim.node(i).failure());
            ready = ready && sim.node(i).ready();
          }
          return ready || !failure.ok();
        },
        120 * kSecond);
    return ended ? failure : absl::DeadlineExceededError(sim.node(0).waits_for());
  }

  // `call(broker, context, reply)` makes one attempt. `done` may get an error of the last one.
  template <class T, class Call>
  void Send(Call call, std::function<void(absl::StatusOr<T>)> done, int attempts = kAttempts) {
    SimNode& node = sim.node(next_node_ % sim.size());
    const auto answered = std::make_shared<bool>(false);
    const auto take = [=, this](absl::StatusOr<T> answer) {
      if (std::exchange(*answered, true)) return;
      if (answer.ok() || attempts == 1 || !InfoOf(ReasonOf(answer.status())).retryable)
        return timers->Post([=] { done(answer); });
      ++next_node_;
      timers->RunAt(sim.scheduler.Now() + (attempts % 3 == 0 ? 20 : 0) * kMillisecond,
                    [=, this] { Send<T>(call, done, attempts - 1); });
    };
    const absl::Status lost = MakeError(Reason::UNAVAILABLE, "the broker is gone");
    if (!node.ready() || node.frozen()) return take(lost);
    timers->RunAt(sim.scheduler.Now() + call_timeout + kSecond, [=] { take(lost); });
    call(node.broker(), sim.Context(call_timeout), Reply<T>(take));
  }
  template <class T, class Call>
  absl::StatusOr<T> Await(Call call) {
    const auto answer = std::make_shared<std::optional<absl::StatusOr<T>>>();
    Send<T>(call, [answer](absl::StatusOr<T> got) { *answer = std::move(got); });
    sim.scheduler.RunUntil([&] { return answer->has_value(); }, 300 * kSecond);
    return answer->value_or(absl::DeadlineExceededError("no answer"));
  }

  // These return calls for Send and Await.
  template <class Service, class Request, class T>
  static auto Method(Service& (Broker::*service)(),
                     void (Service::*method)(RequestContext, Request, Reply<T>),
                     std::type_identity_t<Request> request) {
    return [=](Broker& broker, const RequestContext& context, Reply<T> reply) {
      ((broker.*service)().*method)(context, request, std::move(reply));
    };
  }
  static auto Produce(const SentRecord& record) {
    return [record](Broker& broker, const RequestContext& context, Reply<Offset> reply) {
      broker.service().Produce(
          context, record.Request(),
          [reply = std::move(reply)](const absl::StatusOr<ProduceReply>& got) mutable {
            const absl::Status status = got.ok() ? got->results.front().status : got.status();
            status.ok() ? reply(got->results.front().base_offset) : reply(status);
          });
    };
  }
  static auto Commit(const std::string& group, const std::string& topic, Offset offset,
                     std::optional<OffsetTransaction> transaction = {}) {
    CommitOffsetsRequest request;
    request.group = group;
    request.offsets.push_back({topic, {}, PartitionId(0), offset, "", 0});
    request.transaction = std::move(transaction);
    return [request](Broker& broker, const RequestContext& context, Reply<bool> reply) {
      broker.groups().CommitOffsets(
          context, request,
          [reply = std::move(reply)](const absl::StatusOr<CommitOffsetsReply>& got) mutable {
            const absl::Status status = got.ok() ? got->results.front().status : got.status();
            status.ok() ? reply(true) : reply(status);
          });
    };
  }
  static auto Init(const std::string& id) {
    return Method(&Broker::service, &BrokerService::InitProducer, {id, 0, {}});
  }
  static auto End(const std::string& id, ProducerPair pair) {
    return Method(&Broker::transactions, &TransactionService::EndTransaction, {id, pair, true, {}});
  }

  absl::Status CreateTopic(const std::string& name, const std::vector<TopicSetting>& settings = {},
                           uint32_t partitions = 1, uint32_t replicas = 0) {
    auto request = CreationOf(name, partitions, replicas, settings);
    request.mutable_config()->set_segment_bytes(64 << 10);
    return Await<v1::CreateTopicReply>(Method(&Broker::service, kCreateTopicCall, request))
        .status();
  }
  absl::StatusOr<ShownPoint> Backup(const CreatePointArguments& request = {}) {
    return Await<ShownPoint>(CreateRestorePointCall(request));
  }
  absl::StatusOr<ShownPoint> Verify(WallTime time = {}) {
    return Await<ShownPoint>(VerifyRestorePointCall(time));
  }
  ShownListing Listing() { return Await<ShownListing>(ListRestorePointsCall()).value(); }
  std::vector<ShownPoint> Points() { return Listing().points; }
  // -1 if the group has none.
  absl::StatusOr<Offset> CommittedOffset(const std::string& group, const std::string& topic) {
    const FetchOffsetsRequest request{group, {{topic, {}, {PartitionId(0)}}}, {}};
    VARVE_ASSIGN_OR_RETURN(
        const FetchOffsetsReply reply,
        Await<FetchOffsetsReply>(Method(&Broker::groups, &GroupService::FetchOffsets, request)));
    VARVE_RETURN_IF_ERROR(reply.offsets.front().status);
    return reply.offsets.front().committed ? reply.offsets.front().committed->offset : Offset(-1);
  }
  absl::StatusOr<FetchResult> Fetch(const std::string& topic, Offset from) {
    FetchRequest request;
    request.isolation = Isolation::kReadCommitted;
    request.plain_records = true;
    request.partitions.push_back({topic, PartitionId(0), from, 0});
    return Await<FetchResult>(
        [request](Broker& broker, const RequestContext& context, Reply<FetchResult> reply) {
          broker.service().Fetch(
              context, request,
              [reply = std::move(reply)](const absl::StatusOr<FetchReply>& got) mutable {
                const absl::Status status = got.ok() ? got->results.front().status : got.status();
                status.ok() ? reply(got->results.front()) : reply(status);
              });
        });
  }
  // The committed records of partition 0. It is an error if a transaction stays open.
  absl::StatusOr<ReadRecords> Read(const std::string& topic, Offset from = {}) {
    ReadRecords out;
    for (int waits = 0; waits < 100;) {
      VARVE_ASSIGN_OR_RETURN(const FetchResult result, Fetch(topic, from));
      out.insert(out.end(), result.records.begin(), result.records.end());
      if (result.next_offset == result.bounds.high_watermark) return out;
      if (std::exchange(from, result.next_offset) != result.next_offset) continue;
      sim.scheduler.RunFor(50 * kMillisecond);
      ++waits;
    }
    return absl::DeadlineExceededError("a transaction stays open in " + topic);
  }
  std::vector<std::string> Values(const std::string& topic, Offset from = {}) {
    std::vector<std::string> out;
    const absl::StatusOr<ReadRecords> records = Read(topic, from);
    EXPECT_TRUE(records.ok()) << records.status();
    for (const PlainRecord& record : records.value_or(ReadRecords()))
      out.push_back(record.value.value_or(""));
    return out;
  }

  Nanos call_timeout = 30 * kSecond;

 private:
  SimNodeOptions Options(BackupSettings backup, std::optional<RestoreOptions> restore) {
    SimNodeOptions options;
    options.connect_store = [this](Executor& executor) { return bucket_->Connect(executor); };
    options.backup = std::move(backup);
    if (restore) options.restore = std::make_shared<RestoreOptions>(*std::move(restore));
    return options;
  }

  std::optional<SimBucket> bucket_;  // outlives the brokers
  size_t next_node_ = 0;

 public:
  SimCluster sim;
  const std::unique_ptr<Executor> timers;
};

inline RestoreOptions RestoreOf(WallTime time = {}) {
  RestoreOptions options;
  options.choice.time = time;
  return options;
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_BACKED_UP_CLUSTER_H_
