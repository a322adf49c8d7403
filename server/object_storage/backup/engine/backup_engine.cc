#include "server/object_storage/backup/engine/backup_engine.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_outcome.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/entity_key.h"
#include "server/object_storage/backup/audit/point_reports.h"
#include "server/object_storage/backup/generation_drop.h"
#include "server/object_storage/backup/restore/restore_requests.h"
#include "server/partition/leader_call.h"

namespace varve::server {
namespace {

using BackupReply = Reply<stored::BackupAnswer>;

constexpr Nanos kLeadershipReview = 500 * kMillisecond;
constexpr size_t kMostListedPoints = 100'000;
// A listing leaves this time for its answer, or a fifth of its own.
constexpr Nanos kListingReserve = 2 * kSecond;
constexpr Nanos kSinglePointPatience = 3 * kSecond;

absl::StatusOr<stored::BackupAnswer> ReadBackupAnswer(const absl::StatusOr<ForwardReply>& reply) {
  VARVE_RETURN_IF_ERROR(reply.status());
  stored::BackupAnswer answer;
  if (answer.ParseFromString(reply->encoded_result)) return answer;
  return MakeError(Reason::INTERNAL, "another broker's answer about the backup does not parse");
}

// Without a time, a topic comes from the last point before its latest deletion. No manifest lists a
// deletion that came after the newest point.
WallTime WantedTime(const stored::BackupCall& call, const Manifest& newest,
                    const Catalogue& catalogue) {
  if (call.point_ms() != 0) return WallTime(call.point_ms());
  for (const stored::ManifestTopic& topic : newest.topics())
    if (topic.name() == call.topic() && !topic.group_ids().empty() &&
        !catalogue.HasGroup(GroupId(topic.group_ids(0))))
      return WallTime{};
  WallTime time;
  for (const stored::DeletedTopic& deleted : newest.deleted())
    if (deleted.name() == call.topic()) time = WallTime(deleted.last_point_ms());
  return time;
}

// The store's errors are UNAVAILABLE, which brokers and clients would repeat until their deadline.
absl::StatusOr<stored::BackupAnswer> WithoutVainRetries(
    absl::StatusOr<stored::BackupAnswer> answer) {
  if (StoreFaultOf(answer.status()) == StoreFault::kNone) return answer;
  return FinalStoreError(answer.status(), "the restore point cannot be read");
}

// The audit log leaves out an error that says that nothing has changed.
absl::Status PartlyDone(absl::Status why) {
  KeepUnknownOutcome("UNKNOWN", &why);
  return why;
}

size_t MostListedPoints(uint32_t limit) {
  return limit == 0 ? kMostListedPoints : std::min<size_t>(limit, kMostListedPoints);
}

}  // namespace

BackupEngine::BackupEngine(BackupParts parts, BackupStatus& status)
    : parts_(std::move(parts)), status_(status), cuts_(parts_), timer_(parts_.home, parts_.clock) {}

void BackupEngine::Stop() {
  const absl::Status stopping = BrokerStopping();
  cuts_.EndHold();
  if (leader_ != nullptr) leader_->Resign(stopping);
  if (upload_reply_) std::exchange(upload_reply_, nullptr)(stopping);
}

void BackupEngine::Review() {
  timer_.Arm(kLeadershipReview, [this] { Review(); });
  const auto controller = parts_.view.LeaderOf(kMetadataGroup);
  const bool leads = controller && controller->node == parts_.directory.identity().node &&
                     !parts_.catalogue.generation().empty();
  if (leader_ != nullptr && (!leads || leader_->term() != controller->term))
    std::exchange(leader_, nullptr)
        ->Resign(MakeError(Reason::NOT_LEADER, "the controller has changed"));
  if (leads && leader_ == nullptr)
    leader_ = std::make_unique<BackupLeader>(parts_, std::bind_front(&BackupEngine::Call, this),
                                             controller->term, status_,
                                             [this] { return restores_topic_; });
}

// It uses `call` only before it suspends.
AsyncOr<stored::BackupAnswer> BackupEngine::Call(NodeId node, const stored::BackupCall& call,
                                                 Nanos timeout) {
  const Future<absl::StatusOr<stored::BackupAnswer>> answer(parts_.home);
  const auto done = answer.Setter();
  if (node == parts_.directory.identity().node) {
    Serve(call, done);
  } else if (const auto broker = parts_.view.FindBroker(node); broker && parts_.client != nullptr) {
    parts_.client->Call(
        broker->peer_address, ForwardRequest(BackupPeerRequest{call.SerializeAsString()}), timeout,
        [done](const absl::StatusOr<ForwardReply>& reply) { done(ReadBackupAnswer(reply)); });
  } else {
    done(MakeError(Reason::UNAVAILABLE, "its address is not known"));
  }
  co_return co_await answer;
}

void BackupEngine::AskController(stored::BackupCall call, const RequestContext& caller,
                                 BackupReply reply) {
  const Repeat repeat =
      call.kind() == stored::BackupCall::KIND_RESTORE_TOPIC ? Repeat::kNever : Repeat::kIdempotent;
  auto send = [this, call = std::move(call), deadline = caller.deadline](
                  NodeId node, BackupReply answer) mutable {
    const Nanos left = deadline - parts_.clock.Now();
    if (call.kind() == stored::BackupCall::KIND_LIST) call.set_limit_ns(left);
    scope_.Start(Call(node, call, left), std::move(answer));
  };
  CallLeader(lifetime_,
             {parts_.view, parts_.clock, parts_.home, kMetadataGroup, repeat, caller.deadline,
              caller.cancellation},
             std::move(send), std::move(reply));
}

void BackupEngine::Serve(const stored::BackupCall& call, BackupReply reply) {
  const RoundId round{call.term(), call.round()};
  switch (call.kind()) {
    case stored::BackupCall::KIND_HOLD:
      cuts_.Hold(round, call.limit_ns());
      return reply(stored::BackupAnswer());
    case stored::BackupCall::KIND_RELEASE:
      return cuts_.Release(round, std::move(reply));
    case stored::BackupCall::KIND_UPLOAD:
      return Upload(call, std::move(reply));
    case stored::BackupCall::KIND_DESCRIBE_ARCHIVE:
      return DescribeArchive(parts_.host, GroupId(call.group_id()),
                             lifetime_.GuardOn(parts_.home, std::move(reply)));
    case stored::BackupCall::KIND_CHECK_HISTORY:
      return CheckHistory(parts_.host, call, lifetime_.GuardOn(parts_.home, std::move(reply)));
    case stored::BackupCall::KIND_RESTORE_OFFSETS:
      return StoreRestoredOffsets(parts_.host, call,
                                  lifetime_.GuardOn(parts_.home, std::move(reply)));
    case stored::BackupCall::KIND_AUDIT_ARCHIVES:
      return Audit(call, lifetime_.GuardOn(parts_.home, std::move(reply)));
    default:
      return scope_.Start(ServeAsController(call), std::move(reply));
  }
}

void BackupEngine::Audit(const stored::BackupCall& call, BackupReply reply) {
  if (call.round() == 0) return AuditLedArchives(parts_, call, std::move(reply));
  auto ranges = cuts_.ArchivesAt({call.term(), call.round()});
  if (!ranges.ok()) return reply(ranges.status());
  AuditArchives(parts_, call, *std::move(ranges), std::move(reply));
}

void BackupEngine::Upload(const stored::BackupCall& call, BackupReply reply) {
  const DirectoryId generation = parts_.catalogue.generation();
  if (call.generation() != StoredId(generation))
    return reply(MakeError(Reason::STARTING, "its metadata is not up to date"));
  if (upload_reply_) upload_reply_(MakeError(Reason::CANCELLED, "another round has begun"));
  upload_reply_ = std::move(reply);
  upload_ = RunUploader(generation, call);
}

Async<void> BackupEngine::RunUploader(DirectoryId generation, stored::BackupCall call) {
  Uploader uploader(parts_, generation, std::move(call));
  absl::StatusOr<stored::BackupAnswer> answer = co_await uploader.Run();
  std::exchange(upload_reply_, nullptr)(std::move(answer));
}

// A leader resigns with an error for all who wait, so `leader_` is still there after each OK from
// it.
AsyncOr<stored::BackupAnswer> BackupEngine::ServeAsController(stored::BackupCall call) {
  Review();
  if (leader_ == nullptr)
    co_return MakeError(Reason::NOT_LEADER, "this broker is not the controller");
  if (SourceOf(call) != RestoreSource()) co_return co_await RestoreTopic(std::nullopt, call);
  switch (call.kind()) {
    case stored::BackupCall::KIND_CREATE:
    case stored::BackupCall::KIND_ADOPT_STORE:
    case stored::BackupCall::KIND_DROP_BRANCH: {
      const BackupLeader::Request request{call.kind() == stored::BackupCall::KIND_ADOPT_STORE,
                                          call.branch()};
      VARVE_CO_ASSIGN_OR_RETURN(const Manifest* point, co_await leader_->CreatePoint(request));
      co_return SummaryOfNewPoint(*point, leader_->inventory());
    }
    case stored::BackupCall::KIND_DROP_GENERATION:
      co_return co_await DropThenCreatePoint(call);
    case stored::BackupCall::KIND_LIST:
      co_return co_await List(call);
    case stored::BackupCall::KIND_VERIFY:
      co_return WithoutVainRetries(co_await Verify(call));
    case stored::BackupCall::KIND_RESTORE_TOPIC: {
      VARVE_CO_ASSIGN_OR_RETURN(Manifest point, co_await ReadPoint(call));
      co_return co_await RestoreTopic(std::move(point), call);
    }
    default:
      co_return MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know that call");
  }
}

// Clients also ask for a single point to learn whether the cluster answers, so that waits less.
AsyncOr<stored::BackupAnswer> BackupEngine::List(const stored::BackupCall& call) {
  const size_t most = MostListedPoints(call.most_points());
  const Nanos limit = std::clamp<Nanos>(call.limit_ns(), 0, 24 * 3600 * kSecond);
  const MonoTime until =
      parts_.clock.Now() +
      (limit == 0 ? kListingReserve : limit - std::min(limit / 5, kListingReserve));
  VARVE_CO_RETURN_IF_ERROR(co_await leader_->AwaitInventory());
  const std::vector<PointName>& points = leader_->inventory().points();
  const RoundId newest = points.empty() ? RoundId{} : points.back().round;
  Nanos patience = std::max<Nanos>(until - parts_.clock.Now(), 0);
  if (most == 1) patience = std::min(patience, kSinglePointPatience);
  VARVE_CO_ASSIGN_OR_RETURN(const bool current, co_await leader_->CheckPoints(patience));
  stored::BackupAnswer listing = ListingOf(leader_->inventory(), {most, current, newest});
  listing.set_failure(leader_->failure());
  if (!listing.unchecked_ms().empty())
    listing.set_unchecked_cause(ToValidUtf8(leader_->check_failure()));
  co_return listing;
}

void BackupEngine::ListOtherGenerations(uint32_t limit, Reply<v1::ListRestorePointsReply> reply) {
  scope_.Start(ReadOtherGenerations(limit), std::move(reply));
}

AsyncOr<v1::ListRestorePointsReply> BackupEngine::ReadOtherGenerations(uint32_t limit) {
  const auto all = co_await ReadGenerations(parts_.store(), /*origins=*/false);
  if (!all.ok()) co_return FinalStoreError(all.status(), "the store cannot be listed");
  const Generation own = OwnGeneration(parts_.catalogue);
  v1::ListRestorePointsReply out;
  out.set_store_url(parts_.options.store->url());
  out.set_generation(own.id.ToString());
  size_t left = MostListedPoints(limit);
  for (const Generation& one : *all) {
    if (one.id == own.id) continue;
    v1::BackupGeneration& other = *out.add_other_generations();
    other.set_id(one.id.ToString());
    other.set_ancestor(own.DescendsFrom(one.id));
    for (auto at = one.points.rbegin(); at != one.points.rend() && left > 0; ++at, --left)
      other.add_times_ms(at->time.value());
  }
  co_return out;
}

AsyncOr<stored::BackupAnswer> BackupEngine::DropThenCreatePoint(const stored::BackupCall& call) {
  VARVE_CO_RETURN_IF_ERROR(co_await leader_->AwaitInventory());
  if (restores_topic_) co_return MakeError(Reason::OVERLOADED, "a topic is being restored");
  const bool has_complete_point = leader_->inventory().newest_sound().has_value();
  const absl::Status dropped = co_await DropGeneration(parts_, call, has_complete_point);
  if (StoreFaultOf(dropped) != StoreFault::kNone)
    co_return PartlyDone(
        FinalStoreError(dropped, "the deletion has stopped, and continues when you repeat it"));
  VARVE_CO_RETURN_IF_ERROR(dropped);
  stored::BackupCall create;
  create.set_kind(stored::BackupCall::KIND_CREATE);
  absl::StatusOr<stored::BackupAnswer> point = co_await ServeAsController(create);
  if (point.ok()) co_return point;
  co_return PartlyDone(
      FinalStoreError(point.status(), "the generation is deleted, but no new point was made"));
}

AsyncOr<Manifest> BackupEngine::ReadPoint(const stored::BackupCall& call) {
  VARVE_CO_RETURN_IF_ERROR(co_await leader_->AwaitInventory());
  const Generation own = OwnGeneration(parts_.catalogue);
  const PointFinder finder(
      parts_.store(),
      {call.point_ms() == 0 ? own.id : DirectoryId(),
       WantedTime(call, leader_->head(), parts_.catalogue)},
      {Reason::INVALID_REQUEST, "--", /*strict=*/false, own, leader_->inventory().points()});
  VARVE_CO_ASSIGN_OR_RETURN(const PointName name, co_await finder.Run());
  absl::StatusOr<Manifest> manifest = co_await ReadManifest(parts_.store(), name);
  if (BarsRestore(manifest.status())) co_await NoteFailedRead(name, manifest.status());
  co_return manifest;
}

AsyncOr<stored::BackupAnswer> BackupEngine::Verify(const stored::BackupCall& call) {
  VARVE_CO_ASSIGN_OR_RETURN(Manifest point, co_await ReadPoint(call));
  if (std::exchange(verifies_, true))
    co_return MakeError(Reason::OVERLOADED, "another restore point is being verified");
  PointVerifier verifier(parts_.store(), std::move(point));
  const absl::StatusOr<std::vector<std::string>> losses = co_await verifier.Run();
  verifies_ = false;
  std::map<GroupId, absl::Status> errors = verifier.damaged();
  if (BarsRestore(losses.status()) && ReasonOf(losses.status()) != Reason::DATA_LOSS)
    errors.insert_or_assign(GroupId{}, losses.status());
  if (losses.ok() || !errors.empty())
    co_await NoteVerification(NameOf(verifier.point()), std::move(errors));
  VARVE_CO_RETURN_IF_ERROR(losses.status());
  co_return SummaryOf(verifier.point(), *losses);
}

// Every object is missing from a directory that is not mounted, and none of them is damaged.
Async<void> BackupEngine::NoteVerification(PointName point,
                                           std::map<GroupId, absl::Status> errors) {
  if (point.generation != parts_.catalogue.generation()) co_return;
  const std::string key = IdentityKey(point.generation, parts_.catalogue.store_token());
  const absl::StatusOr<ObjectPart> identity = co_await parts_.store().Get(key, 0, 1);
  const bool refused =
      BarsRestore(identity.status()) && !errors.empty() && !IsUnreadable(errors.begin()->second);
  if ((identity.ok() || refused) && leader_ != nullptr)
    co_await leader_->NoteVerification(point, std::move(errors));
}

Async<void> BackupEngine::NoteFailedRead(const PointName& point, const absl::Status& why) {
  return NoteVerification(point, {{GroupId{}, why}});
}

AsyncOr<stored::BackupAnswer> BackupEngine::RestoreTopic(std::optional<Manifest> point,
                                                         const stored::BackupCall& call) {
  if (std::exchange(restores_topic_, true))
    co_return MakeError(Reason::OVERLOADED, "another topic is being restored");
  const PointName name = point ? NameOf(*point) : PointName{};
  TopicRestore restore(parts_, std::bind_front(&BackupEngine::Call, this), call);
  absl::StatusOr<stored::BackupAnswer> answer = co_await restore.Run(std::move(point));
  restores_topic_ = false;
  const absl::Status why = answer.status();
  if (IsUnreadable(why) && ObjectKeyOf(why).find(name.generation.ToString()) != std::string::npos)
    co_await NoteFailedRead(name, why);
  co_return answer;
}

void BackupEngine::RestoreQueue(const RequestContext& context,
                                const v1::RestoreQueueRequest& request,
                                Reply<v1::RestoreQueueReply> reply) {
  scope_.Start(RunQueueRestore(context, request), std::move(reply));
}

AsyncOr<v1::RestoreQueueReply> BackupEngine::RunQueueRestore(RequestContext context,
                                                             v1::RestoreQueueRequest request) {
  if (std::exchange(restores_queue_, true))
    co_return MakeError(Reason::OVERLOADED, "this broker is restoring another queue");
  QueueRestore restore(parts_, std::move(context), std::move(request));
  absl::StatusOr<v1::RestoreQueueReply> restored = co_await restore.Run();
  restores_queue_ = false;
  co_return restored;
}

}  // namespace varve::server
