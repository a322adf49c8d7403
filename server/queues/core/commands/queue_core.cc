#include "server/queues/core/commands/queue_core.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

std::string QueueCore::RestoreFrom() { return Key(KeyKind::kTotals); }
std::string QueueCore::RestoreTo() { return Key(KeyKind::kBacklog); }

QueueCore::QueueCore(PartitionId partition, const QueueTimes& times)
    : queues_(context_, partition), sessions_(context_.step, partition) {
  context_.step.clock().Start(times);
}

absl::Status QueueCore::Restore(const Row& row) {
  switch (static_cast<KeyKind>(row.key[0])) {
    case KeyKind::kTotals:
    case KeyKind::kDefinition:
    case KeyKind::kProgress:
    case KeyKind::kCursor:
    case KeyKind::kTaken:
    case KeyKind::kPolicy:
      return queues_.Restore(row);
    case KeyKind::kSession:
      return sessions_.Restore(row);
    case KeyKind::kConsumer:
    case KeyKind::kDeleted:
      return lifecycle_.Restore(row);
    case KeyKind::kGarbage: {
      pb::QueueGarbageValue range;
      if (!range.ParseFromString(row.value)) break;
      context_.sweeper.Restore(NumberAt(row.key, 1), std::move(range));
      return absl::OkStatus();
    }
    case KeyKind::kShared:
      return context_.shared.Restore(row);
    case KeyKind::kBacklog:
    case KeyKind::kReferences:
    case KeyKind::kSharedChunk:
      break;
  }
  return BadRecord(row.key);
}

bool QueueCore::MayWait(const pb::QueueSessionRequest& request) const {
  if (request.has_attach() || request.commands().empty()) return false;
  return std::ranges::all_of(request.commands(), [&](const pb::QueueCommand& command) {
    const Queue* queue = nullptr;
    if (command.has_credit() && !command.credit().drain())
      queue = lifecycle_.QueueOf({request.session(), command.credit().consumer()});
    if (command.settle().may_wait() && command.settle().outcome() == pb::QueueSettle::ACKNOWLEDGE)
      queue = queues_.FindAwake(command.queue_id());
    return queue != nullptr && queue->ready() == 0;
  });
}

void QueueCore::Receive(pb::QueueSessionRequest request, const QueueTimes& times) {
  context_.step.clock().Set(times);
  if (const Session* const unlinked = sessions_.Receive(std::move(request)))
    lifecycle_.Unlink(unlinked->id);
}

void QueueCore::SuspendSessions(absl::FunctionRef<bool(NodeId)> has_stopped) {
  for (auto& [id, session] : sessions_.all())
    if (!session.suspended && has_stopped(session.node)) lifecycle_.Suspend(session);
}

std::vector<StoreRead> QueueCore::PlanReads(const QueueTimes& times) {
  context_.step.clock().Set(times);
  std::vector<StoreRead> reads;
  if (!commands_pause_) scheduler_.PlanReads(&reads);
  queues_.PlanReads(&reads);
  context_.shared.PlanReads(&reads);
  context_.eraser.PlanReads(&reads);
  const size_t first_sweep = reads.size();
  context_.sweeper.PlanReads(&reads);
  // The chunks of deleted and purged queues would otherwise stay until the cache is full.
  for (size_t i = first_sweep; i < reads.size(); ++i) {
    auto sweep = std::move(reads[i].done);
    reads[i].done = [this, sweep = std::move(sweep)](std::vector<Row> rows) mutable {
      for (const Row& row : rows) context_.chunks.Drop(row.key);
      return sweep(std::move(rows));
    };
  }
  return reads;
}

absl::StatusOr<QueueCore::Decision> QueueCore::Decide(const QueueTimes& times,
                                                      const absl::Status& room) {
  Step& step = context_.step;
  step.clock().Set(times);
  if (context_.room.ok()) context_.blocked_since_ms = step.clock_ms();
  context_.room = room;
  context_.eraser.Advance(
      [this](uint64_t id, uint64_t chunk, std::vector<MessageRef>* kept) {
        const Queue* const queue = queues_.FindEvenIfDeleted(id);
        return queue == nullptr || queue->backlog().ListKept(chunk, kept);
      },
      room.ok());
  for (const uint64_t id : sessions_.FindSilent()) lifecycle_.EndSession(*sessions_.Find(id));
  if (!commands_pause_) scheduler_.Run();
  const bool filled_by_commands = !commands_pause_ && !step.has_room();
  lifecycle_.Advance();
  runner_.RunDeferred();
  queues_.Advance([this](Queue& queue) { lifecycle_.DeleteQueue(queue); });
  context_.sweeper.Advance();
  // Large publishes must not starve deliveries, and a large delayed message needs an empty step.
  commands_pause_ = filled_by_commands || (step.crowded() && !commands_pause_);
  queues_.Save();
  context_.eraser.EndStep();
  Decision decision;
  decision.events = sessions_.Save(/*blocked=*/!room.ok());
  decision.changes = step.TakeChanges();
  decision.drops = context_.drops.Take();
  context_.chunks.Shrink();
  context_.chunks.ForgetUnreadable(step.clock_ms());
  VARVE_RETURN_IF_ERROR(context_.chunks.status());
  return decision;
}

void QueueCore::AddChunks(FetchedChunks fetched) {
  context_.chunks.AddFetched(std::move(fetched), context_.step.clock_ms());
  queues_.OnChunksFetched();
  context_.eraser.OnChunksFetched();
}

bool QueueCore::has_work() const {
  return scheduler_.has_work() || queues_.has_work() || lifecycle_.has_work() ||
         runner_.has_work() || context_.sweeper.has_work() || context_.shared.has_work() ||
         context_.eraser.has_work();
}

std::optional<MonoTime> QueueCore::NextDeadline() const {
  std::optional<MonoTime> next;
  for (const std::optional<MonoTime>& each :
       {queues_.NextDeadline(), sessions_.NextDeadline(), context_.eraser.NextDeadline(),
        runner_.NextDeadline()})
    if (each && (!next || *each < *next)) next = each;
  return next;
}

void QueueCore::VisitQueues(MonoTime now, absl::FunctionRef<void(pb::QueueInfo)> visit) const {
  queues_.Visit(pb::QueueList(), context_.step.clock().At(now), [&](pb::QueueInfo info) {
    visit(std::move(info));
    return true;
  });
}

}  // namespace varve::server::queues
