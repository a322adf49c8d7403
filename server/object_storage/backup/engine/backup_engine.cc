#include "server/object_storage/backup/engine/backup_engine.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_outcome.h"
#include "common/base/text.h"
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
BackupReply WithoutVainRetries(BackupReply reply) {
  return [reply = std::move(reply)](absl::StatusOr<stored::BackupAnswer> answer) mutable {
    if (StoreFaultOf(answer.status()) == StoreFault::kNone) return reply(std::move(answer));
    reply(FinalStoreError(answer.status(), "the restore point cannot be read"));
  };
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
    : parts_(std::move(parts)),
      status_(status),
      calls_(*parts_.options.store, parts_.home),
      cuts_(parts_),
      timer_(parts_.home, parts_.clock) {}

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
                                             [this] { return topic_restore_ != nullptr; });
}

void BackupEngine::Call(NodeId node, const stored::BackupCall& call, Nanos timeout,
                        BackupReply reply) {
  BackupReply later = lifetime_.GuardOn(parts_.home, std::move(reply));
  if (node == parts_.directory.identity().node) return Serve(call, std::move(later));
  const std::optional<BrokerInfo> broker = parts_.view.FindBroker(node);
  if (!broker || parts_.client == nullptr)
    return later(MakeError(Reason::UNAVAILABLE, "its address is not known"));
  parts_.client->Call(
      broker->peer_address, ForwardRequest(BackupPeerRequest{call.SerializeAsString()}), timeout,
      [later = std::move(later)](const absl::StatusOr<ForwardReply>& answer) mutable {
        later(ReadBackupAnswer(answer));
      });
}

void BackupEngine::AskController(stored::BackupCall call, const RequestContext& caller,
                                 BackupReply reply) {
  const Repeat repeat =
      call.kind() == stored::BackupCall::KIND_RESTORE_TOPIC ? Repeat::kNever : Repeat::kIdempotent;
  auto send = [this, call = std::move(call), deadline = caller.deadline](
                  NodeId node, BackupReply answer) mutable {
    const Nanos left = deadline - parts_.clock.Now();
    if (call.kind() == stored::BackupCall::KIND_LIST) call.set_limit_ns(left);
    Call(node, call, left, std::move(answer));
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
      return ServeAsController(call, std::move(reply));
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
  uploader_ = std::make_unique<Uploader>(parts_, generation, call);
  uploader_->Run([this](absl::StatusOr<stored::BackupAnswer> answer) {
    uploader_.reset();
    std::exchange(upload_reply_, nullptr)(std::move(answer));
  });
}

void BackupEngine::ServeAsController(const stored::BackupCall& call, BackupReply reply) {
  Review();
  if (leader_ == nullptr)
    return reply(MakeError(Reason::NOT_LEADER, "this broker is not the controller"));
  if (SourceOf(call) != RestoreSource()) return RestoreTopic(std::nullopt, call, std::move(reply));
  switch (call.kind()) {
    case stored::BackupCall::KIND_CREATE:
    case stored::BackupCall::KIND_ADOPT_STORE:
    case stored::BackupCall::KIND_DROP_BRANCH:
      return leader_->CreatePoint(
          {call.kind() == stored::BackupCall::KIND_ADOPT_STORE, call.branch()},
          [this, reply = std::move(reply)](const absl::StatusOr<const Manifest*>& point) mutable {
            if (!point.ok()) return reply(point.status());
            reply(SummaryOfNewPoint(**point, leader_->inventory()));
          });
    case stored::BackupCall::KIND_DROP_GENERATION:
      return DropThenCreatePoint(call, std::move(reply));
    case stored::BackupCall::KIND_LIST:
      return List(call, std::move(reply));
    case stored::BackupCall::KIND_VERIFY:
    case stored::BackupCall::KIND_RESTORE_TOPIC:
      if (call.kind() == stored::BackupCall::KIND_VERIFY)
        reply = WithoutVainRetries(std::move(reply));
      return ReadPoint(
          call, [this, call, reply = std::move(reply)](absl::StatusOr<Manifest> point) mutable {
            if (!point.ok()) return reply(point.status());
            if (call.kind() == stored::BackupCall::KIND_VERIFY)
              return Verify(*std::move(point), std::move(reply));
            RestoreTopic(*std::move(point), call, std::move(reply));
          });
    default:
      return reply(MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know that call"));
  }
}

// Clients also ask for a single point to learn whether the cluster answers, so that waits less.
void BackupEngine::List(const stored::BackupCall& call, BackupReply reply) {
  const size_t most = MostListedPoints(call.most_points());
  const Nanos limit = std::clamp<Nanos>(call.limit_ns(), 0, 24 * 3600 * kSecond);
  const MonoTime until =
      parts_.clock.Now() +
      (limit == 0 ? kListingReserve : limit - std::min(limit / 5, kListingReserve));
  leader_->AwaitInventory(
      [this, most, until, reply = std::move(reply)](const absl::Status& status) mutable {
        if (!status.ok()) return reply(status);
        const std::vector<PointName>& points = leader_->inventory().points();
        const RoundId newest = points.empty() ? RoundId{} : points.back().round;
        auto answer = [this, most, newest,
                       done = std::move(reply)](const absl::StatusOr<bool>& current) mutable {
          if (!current.ok()) return done(current.status());
          stored::BackupAnswer listing = ListingOf(leader_->inventory(), {most, *current, newest});
          listing.set_failure(leader_->failure());
          if (!listing.unchecked_ms().empty())
            listing.set_unchecked_cause(ToValidUtf8(leader_->check_failure()));
          done(std::move(listing));
        };
        Nanos patience = std::max<Nanos>(until - parts_.clock.Now(), 0);
        if (most == 1) patience = std::min(patience, kSinglePointPatience);
        leader_->CheckPoints(patience, std::move(answer));
      });
}

void BackupEngine::ListOtherGenerations(uint32_t limit, Reply<ListRestorePointsReply> reply) {
  ReadGenerations(
      calls_, /*origins=*/false,
      [this, limit,
       reply = std::move(reply)](const absl::StatusOr<std::vector<Generation>>& all) mutable {
        if (!all.ok()) return reply(FinalStoreError(all.status(), "the store cannot be listed"));
        const Generation own = OwnGeneration(parts_.catalogue);
        ListRestorePointsReply out{{}, parts_.options.store->url(), own.id.ToString(), ""};
        size_t left = MostListedPoints(limit);
        for (const Generation& one : *all) {
          if (one.id == own.id) continue;
          out.other_generations.push_back({one.id.ToString(), {}, own.DescendsFrom(one.id)});
          for (auto at = one.points.rbegin(); at != one.points.rend() && left > 0; ++at, --left)
            out.other_generations.back().times.push_back(at->time);
        }
        reply(std::move(out));
      });
}

void BackupEngine::DropThenCreatePoint(const stored::BackupCall& call, BackupReply reply) {
  leader_->AwaitInventory([this, call,
                           reply = std::move(reply)](const absl::Status& known) mutable {
    if (!known.ok()) return reply(known);
    if (topic_restore_ != nullptr)
      return reply(MakeError(Reason::OVERLOADED, "a topic is being restored"));
    auto next = [this, done = std::move(reply)](const absl::Status& status) mutable {
      if (StoreFaultOf(status) != StoreFault::kNone)
        return done(PartlyDone(
            FinalStoreError(status, "the deletion has stopped, and continues when you repeat it")));
      if (!status.ok()) return done(status);
      stored::BackupCall create;
      create.set_kind(stored::BackupCall::KIND_CREATE);
      ServeAsController(
          create, [answer = std::move(done)](absl::StatusOr<stored::BackupAnswer> point) mutable {
            if (point.ok()) return answer(std::move(point));
            answer(PartlyDone(FinalStoreError(
                point.status(), "the generation is deleted, but no new point was made")));
          });
    };
    DropGeneration(parts_, calls_, lifetime_, call, leader_->inventory().newest_sound().has_value(),
                   std::move(next));
  });
}

void BackupEngine::FindPointOf(const stored::BackupCall& call, Reply<PointName> reply) {
  leader_->AwaitInventory(
      [this, call, reply = std::move(reply)](const absl::Status& known) mutable {
        if (!known.ok()) return reply(known);
        const Generation own = OwnGeneration(parts_.catalogue);
        const auto finder =
            finders_.emplace(finders_.end(), *parts_.options.store, parts_.home,
                             PointChoice{call.point_ms() == 0 ? own.id : DirectoryId(),
                                         WantedTime(call, leader_->head(), parts_.catalogue)},
                             PointCaller{Reason::INVALID_REQUEST, "--", /*strict=*/false, own,
                                         leader_->inventory().points()});
        finder->Run(lifetime_.GuardOn(parts_.home, [this, finder, done = std::move(reply)](
                                                       absl::StatusOr<PointName> point) mutable {
          finders_.erase(finder);
          done(std::move(point));
        }));
      });
}

void BackupEngine::ReadPoint(const stored::BackupCall& call, Reply<Manifest> reply) {
  FindPointOf(
      call, [this, reply = std::move(reply)](const absl::StatusOr<PointName>& point) mutable {
        if (!point.ok()) return reply(point.status());
        calls_.ReadManifest(*point, [this, name = *point, done = std::move(reply)](
                                        absl::StatusOr<Manifest> manifest) mutable {
          if (!BarsRestore(manifest.status())) return done(std::move(manifest));
          NoteVerification(
              name, {{GroupId{}, manifest.status()}},
              [why = manifest.status(), answer = std::move(done)]() mutable { answer(why); });
        });
      });
}

void BackupEngine::Verify(Manifest point, BackupReply reply) {
  if (verification_ != nullptr)
    return reply(MakeError(Reason::OVERLOADED, "another restore point is being verified"));
  verification_ =
      std::make_unique<PointVerifier>(*parts_.options.store, parts_.home, std::move(point));
  auto take = [this, reply = std::move(reply)](
                  const absl::StatusOr<std::vector<std::string>>& losses) mutable {
    const std::unique_ptr<PointVerifier> done = std::move(verification_);
    std::map<GroupId, absl::Status> errors = done->damaged();
    if (BarsRestore(losses.status()) && ReasonOf(losses.status()) != Reason::DATA_LOSS)
      errors.insert_or_assign(GroupId{}, losses.status());
    if (!losses.ok() && errors.empty()) return reply(losses.status());
    using Outcome = absl::StatusOr<stored::BackupAnswer>;
    const Outcome outcome =
        losses.ok() ? Outcome(SummaryOf(done->point(), *losses)) : Outcome(losses.status());
    NoteVerification(NameOf(done->point()), std::move(errors),
                     [outcome, answer = std::move(reply)]() mutable { answer(outcome); });
  };
  verification_->Run(lifetime_.GuardOn(parts_.home, std::move(take)));
}

// Every object is missing from a directory that is not mounted, and none of them is damaged.
void BackupEngine::NoteVerification(const PointName& point, std::map<GroupId, absl::Status> errors,
                                    Task done) {
  if (point.generation != parts_.catalogue.generation()) return done();
  auto note = [this, point, errors = std::move(errors),
               done = std::move(done)](const absl::StatusOr<ObjectPart>& identity) mutable {
    const bool refused =
        BarsRestore(identity.status()) && !errors.empty() && !IsUnreadable(errors.begin()->second);
    if ((!identity.ok() && !refused) || leader_ == nullptr) return done();
    leader_->NoteVerification(point, errors, std::move(done));
  };
  parts_.options.store->Get(IdentityKey(point.generation, parts_.catalogue.store_token()), {0, 1},
                            parts_.home, lifetime_.Guard(std::move(note)));
}

void BackupEngine::RestoreTopic(std::optional<Manifest> point, const stored::BackupCall& call,
                                BackupReply reply) {
  if (topic_restore_ != nullptr)
    return reply(MakeError(Reason::OVERLOADED, "another topic is being restored"));
  const PointName name = point ? NameOf(*point) : PointName{};
  topic_restore_ =
      std::make_unique<TopicRestore>(parts_, std::bind_front(&BackupEngine::Call, this), call);
  topic_restore_->Run(std::move(point), [this, name, reply = std::move(reply)](
                                            absl::StatusOr<stored::BackupAnswer> answer) mutable {
    topic_restore_.reset();
    const absl::Status why = answer.status();
    if (!IsUnreadable(why) ||
        ObjectKeyOf(why).find(name.generation.ToString()) == std::string::npos)
      return reply(std::move(answer));
    NoteVerification(name, {{GroupId{}, why}},
                     [why, done = std::move(reply)]() mutable { done(why); });
  });
}

void BackupEngine::RestoreQueue(const RequestContext& context, const RestoreQueueRequest& request,
                                Reply<RestorePointInfo> reply) {
  if (queue_restore_ != nullptr)
    return reply(MakeError(Reason::OVERLOADED, "this broker is restoring another queue"));
  queue_restore_ = std::make_unique<QueueRestore>(parts_, context, request);
  queue_restore_->Run(lifetime_.GuardOn(
      parts_.home,
      [this, reply = std::move(reply)](absl::StatusOr<RestorePointInfo> restored) mutable {
        queue_restore_.reset();
        reply(std::move(restored));
      }));
}

}  // namespace varve::server
