#include "client/keys/index_calls.h"

#include <algorithm>
#include <chrono>

#include "client/core/blocking.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "common/base/murmur2.h"

namespace varve::client {
namespace {

// A former leader forwards the call, so nothing else would show that the leaders have changed.
constexpr Nanos kLeadersValidFor = 10 * kSecond;
constexpr Nanos kIndexCallPause = 100 * kMillisecond;

struct IndexAttempt {
  std::string method;
  std::shared_ptr<const google::protobuf::MessageLite> request;
  std::shared_ptr<google::protobuf::MessageLite> reply;
  MonoTime deadline;
  std::function<void(Status)> done;

  [[nodiscard]] ClientCore::Done Finish() const {
    return [tell = done](const Status& status, const std::string& /*address*/) { tell(status); };
  }
};

void AttemptAtLeader(ClientCore& core, const TopicInfo& topic, const IndexCalls::Route& route,
                     const IndexAttempt& attempt) {
  const auto count = static_cast<uint32_t>(topic.leaders.size());
  const uint32_t partition =
      route.partition.value_or(PartitionForKey(route.key, std::max(count, 1U)));
  if (partition >= count || topic.leaders[partition].empty())
    return attempt.done(Error(Reason::LEADER_UNKNOWN, "partition ", partition, " has no leader"));
  core.CallKnown(
      topic.leaders[partition], attempt.method, attempt.request, attempt.reply,
      std::clamp<Nanos>(attempt.deadline - core.Now(), kMillisecond, kLeaderAttemptTimeout),
      attempt.Finish());
}

}  // namespace

bool PauseBeforeAttempt(MonoTime deadline) {
  if (RealClock().Now() + 2 * kIndexCallPause >= deadline) return false;
  Answer<bool>().Wait(kIndexCallPause);
  return !StopRequested();
}

Status IndexCalls::Repeat(const char* method, const std::shared_ptr<const Message>& request,
                          const std::function<std::shared_ptr<Message>()>& new_reply,
                          const Route& route, MonoTime deadline, bool* repeated) {
  ClientCore& core = *core_;
  if (Status named = CheckUtf8("the topic name", topic_); !named.ok()) return named;
  if (core.executor().InExecutor())
    return Error(Reason::INVALID_REQUEST, "this call blocks, so a callback cannot make it");
  const auto attempt = [&](const auto& send) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(
        std::chrono::nanoseconds(deadline - core.Now()));
    return Await<Status>(core, left, [&](std::function<void(Status)> done) {
      send(IndexAttempt{StrCat("/varve.v1.LogService/", method), request, new_reply(), deadline,
                        std::move(done)});
    });
  };
  const bool refreshes = core.Now() >= leaders_valid_until_.load();
  if (refreshes) leaders_valid_until_.store(core.Now() + kLeadersValidFor);
  Status status = attempt([&](IndexAttempt first) {
    core.executor().Post(
        [&core, topic = topic_, lanes = once_lanes_, route, refreshes, first = std::move(first)] {
          const std::shared_ptr<const TopicInfo> known = core.metadata().Find(topic);
          lanes->NoteLeaders(known);
          if (known != nullptr) AttemptAtLeader(core, *known, route, first);
          if (known != nullptr && !refreshes) return;
          core.metadata().Refresh(topic, [&core, route, first, waits = known == nullptr](
                                             const Status& found, const auto& fresh) {
            if (waits) found.ok() ? AttemptAtLeader(core, *fresh, route, first) : first.done(found);
          });
        });
  });
  for (bool first = true; status.retryable() && !StopRequested(); first = false) {
    if (repeated != nullptr) *repeated = true;
    leaders_valid_until_.store({});
    if (first ? core.Now() >= deadline : !PauseBeforeAttempt(deadline)) break;
    const Status again = attempt([&](const IndexAttempt& next) {
      core.Call(CallKind::kRead, next.method, next.request, next.reply, deadline, next.Finish());
    });
    // A timeout at the very end would hide the cause that the brokers have named.
    if (!HasReason(again, Reason::DEADLINE_EXCEEDED) ||
        !HasReason(status, Reason::OFFSET_NOT_AVAILABLE))
      status = again;
  }
  if (HasReason(status, Reason::UNSUPPORTED_FEATURE))
    return WithAdvice(status, "Upgrade the brokers to version 0.8.0.");
  return status;
}

}  // namespace varve::client
