#include "tests/sim/cluster/world.h"

#include <charconv>

#include "common/base/error_detail.h"
#include "server/cluster/catalogue.h"
#include "tests/sim/cluster/classic_member.h"
#include "tests/sim/cluster/committed_reader.h"
#include "tests/sim/cluster/competing_writer.h"
#include "tests/sim/cluster/group_member.h"
#include "tests/sim/cluster/idempotent_writer.h"
#include "tests/sim/cluster/key_clients.h"
#include "tests/sim/cluster/queue_worker.h"
#include "tests/sim/cluster/share_worker.h"
#include "tests/sim/cluster/transactional_writer.h"

namespace varve::clustersim {
namespace {

server::SimNodeOptions WithEventLog(server::SimNodeOptions options, EventSink& log) {
  options.event_log = &log;
  return options;
}

}  // namespace

World::World(const ClusterOptions& drawn)
    : options(drawn),
      cluster(drawn.seed, drawn.brokers, WithEventLog(drawn.node, events), drawn.links),
      random(SeededRandom(drawn.seed ^ 0xc1a5)),
      executor(cluster.scheduler.NewExecutor("clients")) {
  for (uint32_t i = 0; i < options.topics; ++i) WantTopic();
  for (uint32_t i = 0; i < options.readers; ++i) readers_.push_back(std::make_unique<Reader>());
  for (uint32_t i = 0; i < options.idempotent_writers; ++i)
    idempotent_writers_.push_back(std::make_unique<IdempotentWriter>(*this));
  for (uint32_t i = 0; i < options.competing_writers; ++i)
    competing_writers_.push_back(std::make_unique<CompetingWriter>(*this, i));
  const auto generations = std::make_shared<GenerationBook>();
  const auto shares = std::make_shared<ShareBook>();
  if (options.share_group)
    topics[kDeadLettersOfShareGroup] = {.partitions = 1, .dead_letters = true};
  for (uint32_t i = 0; i < options.group_members; ++i) {
    if (options.share_group) {
      share_workers_.push_back(std::make_unique<ShareWorker>(*this, i, shares));
    } else if (options.classic_group) {
      classic_members_.push_back(std::make_unique<ClassicMember>(*this, i, generations));
    } else {
      group_members_.push_back(std::make_unique<GroupMember>(*this, i));
    }
  }
  for (uint32_t i = 0; i < options.transactional_writers; ++i)
    transactional_writers_.push_back(
        std::make_unique<TransactionalWriter>(*this, StrCat("w", i), /*classic=*/i % 2 == 1));
  for (size_t i = 0; options.queues && i < options.brokers; ++i)
    queue_workers_.push_back(std::make_unique<QueueWorker>(*this, i));
  if (options.key_index) {
    topics[kIndexedTopic] = {.partitions = 1, .indexed = true};
    key_clients_ = std::make_unique<KeyClients>(*this);
  }
  if (transactional_writers_.empty()) return;
  topics["paid"] = {{}, options.partitions + 1, /*transactional=*/true};
  committed_reader_ = std::make_unique<CommittedReader>(*this);
  cluster.calls().DeliverAgain(options.late_one_in);
}

World::~World() {
  for (size_t i = 0; i < cluster.size(); ++i) cluster.node(i).Crash();
  executor.reset();
}

void World::WantTopic() { topics[StrCat("t", ++topics_made_)] = {{}, options.partitions}; }

void World::Crash(size_t node, bool power_loss) {
  Note(power_loss ? "power loss" : "crash", node);
  cluster.node(node).Crash(power_loss);
  std::vector<uint64_t> lost;
  for (const auto& [id, request] : requests_)
    if (request.node == node) lost.push_back(id);
  for (const uint64_t id : lost) executor->Post([this, id] { Lose(id); });
}

std::vector<size_t> World::Members() const {
  std::vector<size_t> out;
  for (size_t i = 0; i < cluster.size(); ++i)
    if (!removed.contains(i)) out.push_back(i);
  return out;
}

size_t World::AddBroker() {
  const size_t node = cluster.AddNode();
  if (!has_queues()) return node;
  queue_workers_.push_back(std::make_unique<QueueWorker>(*this, node));
  if (armed_) ArmQueueWorker(queue_workers_.back().get());
  return node;
}

void World::DismissGroupAndQueues() {
  dismissed_ = true;
  for (const auto& worker : queue_workers_) worker->Disconnect();
}

void World::Lose(uint64_t id) {
  auto request = requests_.extract(id);
  if (!request.empty()) request.mapped().lose(MakeError(Reason::OUTCOME_UNKNOWN, "no answer came"));
}

std::vector<Place> World::Places(bool transactional) const {
  std::vector<Place> out;
  for (const auto& [name, topic] : topics) {
    if (topic.state != KnownTopic::State::kExists || topic.transactional != transactional ||
        topic.dead_letters || topic.indexed)
      continue;
    for (uint32_t p = 0; p < topic.partitions; ++p) out.push_back({name, PartitionId(p)});
  }
  return out;
}

std::optional<Place> World::AnyPlace() {
  std::vector<Place> all = Places();
  if (all.empty()) return std::nullopt;
  return std::move(all[random->Below(all.size())]);
}

size_t World::Route(const std::string& what) {
  const auto at = routes_.find(what);
  const size_t node = at != routes_.end() ? at->second : random->Below(cluster.size());
  if (!Serves(node)) routes_.erase(what);
  return node;
}

void World::Learn(const std::string& what, size_t asked, const absl::Status& status) {
  if (status.ok()) {
    routes_[what] = asked;
    return;
  }
  routes_.erase(what);
  const std::string hint = ErrorDetail("leader_node", status);
  uint32_t node = 0;
  std::from_chars(hint.data(), hint.data() + hint.size(), node);
  if (node >= 1 && node <= cluster.size()) routes_[what] = node - 1;
}

void World::Arm(bool tends, std::function<void()> act) {
  const auto spread = static_cast<uint64_t>(options.think) * 2;
  executor->RunAt(Now() + static_cast<Nanos>(1 + random->Below(spread)),
                  [this, tends, act = std::move(act)]() mutable {
                    if (working_ || tends) act();
                    Arm(tends, std::move(act));
                  });
}

void World::ArmQueueWorker(QueueWorker* worker) {
  Arm(true, [this, worker] {
    if (!dismissed_) worker->Act(working_);
  });
}

void World::Work() {
  working_ = true;
  if (std::exchange(armed_, true)) return;
  for (uint32_t i = 0; i < options.writers; ++i) Arm(false, [this, i] { Write(i); });
  for (const auto& reader : readers_) Arm(false, [this, reader = reader.get()] { Read(*reader); });
  for (const auto& writer : idempotent_writers_) {
    Arm(false, [writer = writer.get()] { writer->Write(); });
    Arm(true, [writer = writer.get()] { writer->Repeat(); });
  }
  for (const auto& writer : competing_writers_)
    Arm(true, [this, writer = writer.get()] { writer->Act(working_); });
  for (const auto& writer : transactional_writers_)
    Arm(true, [this, writer = writer.get()] { writer->Act(working_); });
  for (const auto& member : group_members_)
    Arm(true, [this, member = member.get()] {
      if (!dismissed_ && (working_ || !group.IsThrough(Places()))) member->Act();
    });
  for (const auto& member : classic_members_)
    Arm(true, [this, member = member.get()] {
      if (working_ || !group.IsThrough(Places())) member->Act();
    });
  for (const auto& worker : share_workers_)
    Arm(true, [this, worker = worker.get()] {
      if (working_ || !group.IsThrough(Places())) worker->Act();
    });
  for (const auto& worker : queue_workers_) ArmQueueWorker(worker.get());
  if (committed_reader_) Arm(false, [this] { committed_reader_->Act(); });
  if (key_clients_) {
    Arm(false, [this] { key_clients_->StoreOnce(); });
    Arm(false, [this] { key_clients_->Transact(); });
    Arm(true, [this] { key_clients_->Read(working_); });
  }
  Arm(true, [this] { TendTopics(); });
  if (options.compacts) Arm(true, [this] { CompactOwnLogs(); });
}

std::string World::Outstanding() const {
  for (const auto& writer : idempotent_writers_)
    if (std::string batch = writer->Outstanding(); !batch.empty()) return batch;
  for (const auto& writer : competing_writers_)
    if (!writer->done()) return "a conditional append has no result";
  for (const auto& writer : transactional_writers_)
    if (!writer->done()) return "a transaction has not ended";
  if (key_clients_ && !key_clients_->done()) return "the history of a key cannot be read";
  if (dismissed_) return "";
  for (const auto& worker : queue_workers_)
    if (std::string left = worker->Outstanding(); !left.empty()) return left;
  if (std::string left = queues.Outstanding(); !left.empty()) return left;
  return options.group_members == 0 ? "" : group.Outstanding(Places());
}

uint64_t World::repeated() const {
  uint64_t sum = 0;
  for (const auto& writer : idempotent_writers_) sum += writer->repeated();
  return sum;
}

uint64_t World::late() const {
  uint64_t sum = cluster.calls().delivered_again();
  for (const auto& writer : transactional_writers_) sum += writer->late();
  return sum;
}

void World::CheckCommitted(size_t node, const Place& place, Offset end) {
  if (!cluster.node(node).has_broker()) return;
  server::Broker& broker = cluster.node(node).broker();
  const auto group = broker.catalogue().FindGroup(place.topic, place.partition);
  if (!group.ok()) return;
  broker.partitions().With(*group, [this, node, place, end](server::Partition* partition) {
    if (partition != nullptr && partition->core().high_watermark() < end)
      oracle.Violate("broker ", node + 1, " let somebody read ", place.topic, "/", place.partition,
                     " up to offset ", end, ", and ", partition->core().high_watermark(),
                     " is the end of what is committed");
  });
}

}  // namespace varve::clustersim
