#include "server/consumer/consumer_context.h"

#include "common/base/error_detail.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

constexpr Nanos kReadPatience = 60 * kSecond;
// A partition that was not read for long, because its client was busy, gets so many attempts.
constexpr uint64_t kLeastReadAttempts = 20;

}  // namespace

absl::Status ErrorOf(const v1::Status& status) {
  if (status.code() == 0) return absl::OkStatus();
  v1::ErrorInfo info;
  if (status.details_size() > 0) info.ParseFromString(status.details(0).value());
  absl::Status error = MakeErrorText(ReasonNamed(info.reason()), status.message());
  for (const char* name : {"divergent_offset", "log_start", "next_offset"})
    if (info.metadata().count(name) > 0) SetErrorDetail(name, info.metadata().at(name), &error);
  return error;
}

bool IsRetryable(const absl::Status& status) { return InfoOf(ReasonOf(status)).retryable; }

absl::Status AtPartition(const HeldPartition& partition, const absl::Status& status) {
  if (status.ok()) return status;
  absl::Status named = AddContext(
      status, StrCat("partition ", partition.partition, " of topic ", QuoteText(partition.topic)));
  SetErrorDetail("topic", partition.topic, &named);
  SetErrorDetail("partition", StrCat(partition.partition), &named);
  return named;
}

absl::Status NoteReadFailure(CallRetries& retries, MonoTime now, const absl::Status& why) {
  const Reason reason = ReasonOf(why);
  // A broker's metadata may be behind, or the coordinator is about to revoke a deleted topic.
  const bool unknown = reason == Reason::UNKNOWN_TOPIC || reason == Reason::UNKNOWN_PARTITION;
  if (!unknown && !IsRetryable(why)) return why;
  retries.NoteFailure(now, why);
  // Calling another broker does not shorten these waits.
  if (reason == Reason::QUOTA_EXCEEDED || reason == Reason::UNSTABLE_OFFSET_COMMIT)
    retries.NoteProgress(now);
  if (retries.failures() < kLeastReadAttempts || retries.FailingFor(now) < kReadPatience)
    return absl::OkStatus();
  return MakeError(Reason::UNAVAILABLE, "this broker has not been able to read it for ",
                   kReadPatience / kSecond, " s: ", MessageOf(why));
}

ConsumerContext::ConsumerContext(ConsumerParts parts, RequestContext caller,
                                 v1::ConsumeGroupOpen options)
    : parts_(parts), caller_(std::move(caller)), options_(std::move(options)) {}

ConsumerContext::~ConsumerContext() {
  for (const auto& [call, cancellation] : in_flight_) cancellation->Cancel();
}

NodeId ConsumerContext::Coordinator() const {
  const absl::StatusOr<NodeId> coordinator =
      parts_.topology.FindCoordinator(CoordinatorType::kGroup, options_.group());
  // The first request of all must go to the controller, which then creates the coordinators.
  if (ReasonOf(coordinator.status()) == Reason::UNKNOWN_TOPIC)
    return parts_.topology.Cluster().controller;
  return coordinator.value_or(NodeId());
}

absl::StatusOr<NodeId> ConsumerContext::LeaderOf(const HeldPartition& partition) const {
  const absl::StatusOr<TopicSummary> topic = parts_.topology.FindTopic(partition.topic);
  if (topic.ok() && topic->id.view() == partition.topic_id) {
    const auto route = parts_.topology.Route(partition.topic, PartitionId(partition.partition));
    if (route && route->leader != NodeId()) return route->leader;
  }
  return MakeError(Reason::LEADER_UNKNOWN, "no leader is known");
}

void ConsumerContext::Send(uint64_t call, NodeId node, Rpc rpc,
                           const google::protobuf::MessageLite& request, Nanos timeout,
                           ClusterCalls::Done done) {
  RequestContext caller = caller_;
  caller.deadline = Now() + timeout;
  caller.cancellation = in_flight_[call] = std::make_shared<Cancellation>();
  // Only this broker knows when a token expires.
  const absl::Status login = parts_.gate.Authorize(caller, Operation::kNone, kClusterResource);
  if (!login.ok()) return done(login);
  parts_.calls.Call(node, rpc, std::move(caller), request.SerializeAsString(), std::move(done));
}

void ConsumerAlarm::Set(MonoTime when) {
  if (due_ && *due_ <= when) return;
  due_ = when;
  context_.RunAt(when, [this, when] {
    if (due_ != when) return;
    due_.reset();
    task_();
  });
}

}  // namespace varve::server
