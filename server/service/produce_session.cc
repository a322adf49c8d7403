#include "server/service/produce_session.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/sequence_gap.h"
#include "server/cluster/catalogue.h"

namespace varve::server {
namespace {

// The memory of an open handle, and of the note that a partition's last batch failed.
constexpr size_t kOpenTopicBytes = 512;
constexpr size_t kFailedLaneBytes = 256;
// The memory of a batch in flight, besides its bytes.
constexpr size_t kQueuedBatchBytes = 512;

bool IsFailedAppend(const absl::Status& status) {
  return !status.ok() && ReasonOf(status) != Reason::OFFSET_CONFLICT;
}

SessionCredit InitialCreditAt(uint64_t bytes_per_second) {
  SessionCredit credit = LocalProduceSession::kInitialCredit;
  if (bytes_per_second != 0 && bytes_per_second < static_cast<uint64_t>(credit.bytes))
    credit.bytes = static_cast<int64_t>(bytes_per_second);
  return credit;
}

}  // namespace

LocalProduceSession::Shared::Shared(const LocalServiceParts& parts, const RequestContext& context,
                                    ProduceEvents& e)
    : gate(parts.gate),
      clock(parts.clock),
      home(parts.host.requests()),
      client(context.client ? context.client : std::make_shared<ClientShare>()),
      throttle(parts.gate, context, Traffic::kProduce),
      initial_credit(InitialCreditAt(throttle.rate())),
      events(&e) {}

LocalProduceSession::LocalProduceSession(const LocalServiceParts& parts, RequestContext context,
                                         MemoryPermit permit, ProduceEvents& events)
    : parts_(parts),
      context_(std::move(context)),
      shared_(std::make_shared<Shared>(parts, context_, events)) {
  shared_->permit = std::move(permit);
  parts_.metrics.produce_sessions.fetch_add(1, std::memory_order_relaxed);
}

void LocalProduceSession::Close() {
  if (shared_->closed.exchange(true)) return;
  topics_.clear();
  std::lock_guard lock(shared_->mutex);
  shared_->events = nullptr;
  shared_->permit = MemoryPermit();
  parts_.metrics.produce_sessions.fetch_sub(1, std::memory_order_relaxed);
}

LocalProduceSession::Slot LocalProduceSession::Shared::Take(uint64_t request_id, Lane lane,
                                                            size_t bytes, bool* overdrawn) {
  std::lock_guard lock(mutex);
  *overdrawn = credit.bytes <= 0 || credit.records <= 0;
  credit.bytes -= static_cast<int64_t>(bytes);
  credit.records -= 1;
  auto slot = std::make_shared<Waiting>(Waiting{request_id, lane, bytes, std::nullopt, {}});
  lanes[lane].waiting.push_back(slot);
  return slot;
}

// Acknowledges in the order of the lane's batches: a decided one waits for those before it.
void LocalProduceSession::Shared::Ack(const Slot& slot, ProduceResult result) {
  std::lock_guard lock(mutex);
  slot->result = std::move(result);
  slot->memory = MemoryPermit();
  const auto lane = lanes.find(slot->lane);
  auto& [queue, failed, memory] = lane->second;
  while (!queue.empty() && queue.front()->result) {
    Waiting& next = *queue.front();
    withheld.bytes += static_cast<int64_t>(next.bytes);
    withheld.records += 1;
    if (failed) next.result->status = AfterFailedBatch(next.result->status);
    failed = IsFailedAppend(next.result->status);
    if (events != nullptr) events->OnAck(next.request_id, *next.result);
    queue.pop_front();
  }
  if (queue.empty()) {
    // Without memory the failure is forgotten: a successor then gets the partition's own refusal.
    absl::StatusOr<MemoryPermit> kept = absl::CancelledError();
    if (failed) kept = gate.Reserve(client, MemoryUse::kStreams, kFailedLaneBytes);
    if (kept.ok())
      memory = *std::move(kept);
    else
      lanes.erase(lane);
  }
  if (!pausing) ReturnCredit();
}

void LocalProduceSession::Shared::ReturnCredit() {
  if (events == nullptr || withheld.records == 0) return;
  const Nanos pause = throttle.Pause();
  pausing = pause > 0;
  if (pausing) {
    // An empty credit tells the client that it waits for its quota, and not for a failed broker.
    events->OnCredit({});
    home.RunAt(clock.Now() + std::min(pause, kQuotaRecheck), [weak = weak_from_this()] {
      const auto self = weak.lock();
      if (!self) return;
      const std::lock_guard lock(self->mutex);
      self->ReturnCredit();
    });
    return;
  }
  const SessionCredit back = std::exchange(withheld, {});
  credit.bytes += back.bytes;
  credit.records += back.records;
  events->OnCredit(back);
}

// Each batch is checked, because a right may be removed while the stream is open.
absl::Status LocalProduceSession::Authorize(const AppendTarget& target) const {
  const Rights& rights = RowOf(Rpc::kProduceStream).rights;
  VARVE_RETURN_IF_ERROR(
      parts_.gate.Authorize(context_, rights.topic, {Resource::Kind::kTopic, target.topic->name}));
  if (target.transactional_id.empty()) return absl::OkStatus();
  return parts_.gate.Authorize(context_, rights.transactional_id,
                               {Resource::Kind::kTransactionalId, target.transactional_id});
}

absl::StatusOr<TopicRef> LocalProduceSession::OpenTopic(uint32_t handle, const std::string& name,
                                                        std::string transactional_id, Acks acks) {
  const RequestScope scope = RequestScope().AddTopic(name).AddTransactionalId(transactional_id);
  for (const Resource& resource : scope.resources)
    VARVE_RETURN_IF_ERROR(parts_.gate.AdmitResource(context_, Rpc::kProduceStream, resource));
  if (topics_.contains(handle))
    return MakeError(Reason::INVALID_REQUEST, "handle ", handle, " is open already");
  if (topics_.size() >= kMaxOpenTopics)
    return MakeError(Reason::OVERLOADED, "the stream has ", kMaxOpenTopics, " topics open");
  VARVE_RETURN_IF_ERROR(CheckNotInternal(name));
  TopicRef topic = parts_.catalogue.Find(name);
  if (!topic) return UnknownTopic(name);
  VARVE_ASSIGN_OR_RETURN(
      MemoryPermit memory,
      parts_.gate.Reserve(shared_->client, MemoryUse::kStreams, kOpenTopicBytes));
  AppendTarget target{topic, parts_.metrics.topics.Of(name), std::move(transactional_id), acks};
  target.client = Requester(context_);
  topics_[handle] = {std::make_shared<const AppendTarget>(std::move(target)), std::move(memory)};
  return topic;
}

// Answers are posted, so that the door is never called from within its own call.
void LocalProduceSession::Open(uint32_t handle, std::string name, std::string transactional_id,
                               Acks acks, std::vector<std::string> required_features) {
  const absl::Status supported = CheckFeatures(required_features);
  const absl::StatusOr<TopicRef> opened =
      supported.ok() ? OpenTopic(handle, name, std::move(transactional_id), acks) : supported;
  if (!opened.ok()) parts_.metrics.CountError(Rpc::kProduceStream, ReasonOf(opened.status()));
  const bool first = !std::exchange(credit_announced_, true);
  parts_.host.requests().Post([shared = shared_, handle, opened, first] {
    if (first) {
      shared->throttle.WhenPaid(
          shared->clock, shared->home,
          [shared] {
            const std::lock_guard lock(shared->mutex);
            if (shared->events != nullptr) shared->events->OnCredit(shared->initial_credit);
          },
          [shared] {
            const std::lock_guard lock(shared->mutex);
            if (shared->events != nullptr) shared->events->OnCredit({});
            return shared->events == nullptr;
          });
    }
    std::lock_guard lock(shared->mutex);
    if (shared->events == nullptr) return;
    if (!opened.ok()) return shared->events->OnOpened(handle, opened.status());
    const TopicRef& topic = *opened;
    const uint32_t max_batch = topic->config.max_batch_bytes;
    shared->events->OnOpened(
        handle,
        ProduceEvents::Opened{
            topic->id, static_cast<uint32_t>(topic->partitions.size()),
            max_batch == 0 ? static_cast<uint32_t>(limits::kDefaultBatchBytes) : max_batch});
  });
}

void LocalProduceSession::AppendIf(std::optional<AppendCondition> condition, uint64_t request_id,
                                   uint32_t handle, PartitionId partition, FrameBuffer batch) {
  bool overdrawn = false;
  const Slot slot =
      shared_->Take(request_id, {handle, partition}, batch.payload_bytes(), &overdrawn);
  if (overdrawn)
    return Refuse(slot, MakeError(Reason::OVERLOADED,
                                  "the stream has more in flight than its credit allows"));
  const auto at = topics_.find(handle);
  if (at == topics_.end())
    return Refuse(slot, MakeError(Reason::INVALID_REQUEST, "handle ", handle, " was not opened"));
  // It may have more partitions by now, or other settings. Another topic of its name is not meant.
  std::shared_ptr<const AppendTarget>& target = at->second.target;
  if (TopicRef now = parts_.catalogue.Find(target->topic->name);
      now && now != target->topic && now->id == target->topic->id)
    target = std::make_shared<const AppendTarget>(
        AppendTarget{std::move(now), target->cells, target->transactional_id, target->acks,
                     target->verify_only, target->client});
  if (absl::Status allowed = Authorize(*target); !allowed.ok())
    return Refuse(slot, std::move(allowed));
  // Credit stays valid, unless the client has collected it in very many streams.
  if (shared_->throttle.Charge(0) >= kLongestQuotaWait)
    return Refuse(slot, shared_->throttle.Refusal());
  shared_->throttle.Charge(slot->bytes);
  auto memory =
      parts_.gate.Reserve(context_.client, MemoryUse::kRequests, slot->bytes + kQueuedBatchBytes);
  if (!memory.ok()) return Refuse(slot, memory.status());
  slot->memory = std::move(*memory);
  AppendBatch(parts_, shared_->client,
              {.target = target,
               .item = {.partition = partition,
                        .data = std::move(batch),
                        .options = {.condition = condition}},
               .abandoned = [shared = shared_] { return shared->closed.load(); },
               .done =
                   [shared = shared_, slot, &metrics = parts_.metrics](ProduceResult result) {
                     if (IsFailedAppend(result.status))
                       metrics.CountError(Rpc::kProduceStream, ReasonOf(result.status));
                     shared->Ack(slot, std::move(result));
                   }});
}

// Posted, so that the door is never called from within its own call.
void LocalProduceSession::Refuse(const Slot& slot, absl::Status status) {
  parts_.metrics.CountError(Rpc::kProduceStream, ReasonOf(status));
  parts_.host.requests().Post([shared = shared_, slot, status = std::move(status)] {
    shared->Ack(slot, {.status = status, .partition = slot->lane.second});
  });
}

absl::StatusOr<std::unique_ptr<ProduceSession>> LocalService::OpenProduce(RequestContext context,
                                                                          ProduceEvents& events) {
  auto permit = parts_.gate.Admit(context, Rpc::kProduceStream, {});
  if (!permit.ok()) {
    parts_.metrics.CountRefusal(Rpc::kProduceStream, ReasonOf(permit.status()));
    return permit.status();
  }
  parts_.metrics.rpc(Rpc::kProduceStream).requests.Add(1);
  return std::make_unique<LocalProduceSession>(parts_, std::move(context), std::move(*permit),
                                               events);
}

}  // namespace varve::server
