#include "server/queues/core/commands/command_scheduler.h"

#include <algorithm>
#include <set>
#include <string_view>

#include "common/base/error.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

// What a command may write besides its message: an index entry, a stored reply, a small record.
constexpr size_t kCommandOverheadBytes = 128;
constexpr size_t kMaxGroupBytes =
    7 * limits::kMiB + 2 * kMaxMessagePropertyBytes + 16 * limits::kKiB;
constexpr size_t kMaxLargeGroupBytes = kMaxStoredMessageBytes + 16 * limits::kKiB;
// A session's commands wait while its broker has not confirmed this many stored replies.
constexpr size_t kMaxStoredReplies = 4'096;

size_t OverheadOf(const pb::QueuePublish& publish) {
  const size_t id = publish.deduplication_id().size();
  return kCommandOverheadBytes + (id == 0 ? 0 : 4 * id + kCommandOverheadBytes);
}

// Only a command with more than kMaxJoinedBytes of messages may fill the largest entry.
size_t LimitOfGroup(size_t message_bytes) {
  return message_bytes > kMaxJoinedBytes ? kMaxLargeGroupBytes : kMaxGroupBytes;
}

absl::Status GroupTooLarge() {
  return MakeError(
      Reason::REQUEST_TOO_LARGE,
      "the transaction has too many messages and acknowledgements to be committed at once");
}

bool IsRunnable(const Session& session) {
  return session.attach.has_value() ||
         (!session.commands.empty() && (session.replies.size() < kMaxStoredReplies ||
                                        session.commands.front().sequence() <= session.sequence));
}

}  // namespace

bool CommandScheduler::IsStored(const Session& session, size_t at) const {
  const SharedPlace* const place = session.commands.ArrivalAt(at).place;
  return place != nullptr && (session.commands.Repeats(at) || context_.shared.Has(*place));
}

// A settle rewrites the records of the chunks that it touches. That is little in practice, so the
// bound only has to keep a step within a batch.
CommandScheduler::Group CommandScheduler::GroupAt(const Session& session, size_t first) const {
  Group group;
  size_t settled = 0;
  std::set<std::string_view> delay_queues;
  const auto add = [&group](const pb::QueuePublish& publish, bool stored) {
    const size_t bytes = stored ? 0 : std::min(publish.message().size(), kMaxStoredMessageBytes);
    group.message_bytes += bytes;
    group.bytes += bytes + OverheadOf(publish);
  };
  for (bool joined = true; joined; ++group.commands) {
    const size_t at = first + group.commands;
    const pb::QueueCommand& command = session.commands[at];
    joined = command.joined();
    add(session.commands.ArrivalAt(at).publish, IsStored(session, at));
    // The publish may create its queue.
    if (command.publish().held() && delay_queues.insert(command.queue()).second)
      group.bytes += 2 * Step::kRecordBytes + command.queue().size();
    for (const pb::QueuePublish& record : command.feed().records()) add(record, /*stored=*/false);
    for (const pb::QueueTopicCursor& cursor : command.declare().cursors())
      group.bytes += Step::kRecordBytes + cursor.ByteSizeLong();
    // It may replace or remove every policy, and a record has the name in its key too.
    if (command.has_set_policies()) group.bytes += 4 * kMaxPolicyBytes;
    settled += static_cast<size_t>(command.settle().ids_size());
  }
  const size_t settle_bytes =
      std::min(settled * TakenMessages::kMaxRecordBytes,
               settled * kCommandOverheadBytes + context_.taken * TakenMessages::kEntryBytes);
  group.bound = group.bytes + settle_bytes;
  return group;
}

void CommandScheduler::VisitDeduplicationIds(
    const Session& session, size_t at,
    absl::FunctionRef<void(Queue&, DeduplicationWindow&, const std::string& id)> visit) const {
  const pb::QueueCommand& command = session.commands[at];
  const Arrival arrival = session.commands.ArrivalAt(at);
  if (arrival.publish.deduplication_id().empty() && !command.has_feed()) return;
  Queue* const queue = runner_.QueueOf(command);
  if (queue == nullptr) return;
  const auto check = [&](const pb::QueuePublish& publish) {
    if (DeduplicationWindow* const window = queue->WindowFor(publish))
      visit(*queue, *window, publish.deduplication_id());
  };
  check(arrival.publish);
  for (const pb::QueuePublish& record : command.feed().records()) check(record);
}

std::vector<uint64_t> CommandScheduler::SessionsInTurn() const {
  std::vector<uint64_t> ids;
  for (const auto& [id, session] : sessions_.all())
    if (IsRunnable(session)) ids.push_back(id);
  if (!ids.empty())
    std::rotate(ids.begin(), ids.begin() + static_cast<ptrdiff_t>(turn_ % ids.size()), ids.end());
  return ids;
}

void CommandScheduler::PlanReads(std::vector<StoreRead>* reads) {
  size_t bytes = 0;
  for (const uint64_t id : SessionsInTurn()) {
    const Session& session = *sessions_.Find(id);
    for (size_t at = 0; at < session.commands.size() && bytes < Step::kCommandBytes;) {
      const Group group = GroupAt(session, at);
      bytes += group.bytes;
      for (const size_t end = at + group.commands; at < end; ++at)
        VisitDeduplicationIds(
            session, at,
            [&](Queue& queue, DeduplicationWindow& window, const std::string& message_id) {
              queues_.Use(queue);
              window.PlanLookup(message_id, reads);
            });
    }
  }
}

// The first group of a step may be as large as a batch allows. Later ones must fit what is left.
bool CommandScheduler::MayStart(const Session& session, const Group& group) const {
  const Step& step = context_.step;
  if (taken_bytes_ > 0 && (taken_bytes_ >= Step::kCommandBytes || !step.has_room())) return false;
  if (step.written() + group.bound > kMaxGroupBytes && taken_bytes_ > 0) return false;
  bool known = true;
  for (size_t i = 0; i < group.commands; ++i) {
    const pb::QueueCommand& command = session.commands[i];
    // No delivery may follow the reply to a cancel, and replies are handled first.
    if (command.has_cancel() && step.HasDeliveriesFor(session.id)) return false;
    VisitDeduplicationIds(session, i,
                          [&](Queue&, DeduplicationWindow& window, const std::string& id) {
                            known = known && window.Knows(id);
                          });
  }
  return known;
}

void CommandScheduler::EndOlderSessions(const Session& session) {
  std::vector<uint64_t> older;
  for (const auto& [id, other] : sessions_.all())
    if (id != session.id && other.node == session.node &&
        (other.started_ms < session.started_ms || id == session.attach->replaces()))
      older.push_back(id);
  for (const uint64_t id : older) lifecycle_.EndSession(*sessions_.Find(id));
}

void CommandScheduler::RunSession(Session& session) {
  if (session.attach) {
    if (!session.attach->resume()) EndOlderSessions(session);
    const bool attached = lifecycle_.Attach(session);
    taken_bytes_ += kCommandOverheadBytes;
    if (!attached) return;
  }
  while (IsRunnable(session)) {
    const Group group = GroupAt(session, 0);
    if (!MayStart(session, group)) return;
    taken_bytes_ += group.bytes;
    const absl::Status refusal = group.bound > LimitOfGroup(group.message_bytes)
                                     ? GroupTooLarge()
                                     : runner_.Admit(session, group.commands);
    for (size_t i = 0; i < group.commands; ++i, session.commands.pop_front()) {
      if (!refusal.ok()) {
        runner_.Refuse(session, session.commands.front(), refusal);
        continue;
      }
      const CommandRunner::Result result = runner_.Run(session, session.commands.front());
      if (result == CommandRunner::Result::kUnfinished) return;
      if (result == CommandRunner::Result::kEndsSession) return lifecycle_.EndSession(session);
    }
  }
}

void CommandScheduler::Run() {
  taken_bytes_ = 0;
  for (const uint64_t id : SessionsInTurn())
    if (Session* const session = sessions_.Find(id)) RunSession(*session);
  ++turn_;
}

bool CommandScheduler::has_work() const {
  return std::any_of(sessions_.all().begin(), sessions_.all().end(),
                     [](const auto& each) { return IsRunnable(each.second); });
}

}  // namespace varve::server::queues
