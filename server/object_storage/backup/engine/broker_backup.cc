#include "server/object_storage/backup/engine/broker_backup.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/broker_watch.h"
#include "server/object_storage/backup/engine/backup_engine.h"
#include "server/object_storage/backup/restore/restore_requests.h"
#include "server/partition/partition_host.h"

namespace varve::server {

static RequestScope ScopeOf(const CreateRestorePointRequest& /*request*/) { return {}; }
static RequestScope ScopeOf(const ListRestorePointsRequest& /*request*/) { return {}; }
static RequestScope ScopeOf(const VerifyRestorePointRequest& /*request*/) { return {}; }

namespace {

constexpr size_t kMostDroppedIdBytes = 64;

stored::BackupCall CallOfKind(stored::BackupCall::Kind kind, WallTime time = {}) {
  stored::BackupCall call;
  call.set_kind(kind);
  call.set_point_ms(time.value());
  return call;
}

absl::Status CheckPreparation(const CreateRestorePointRequest& request,
                              const Catalogue& catalogue) {
  const bool drops = !request.drop_generation.empty();
  if (int{request.adopt_store} + int{!request.drop_branch.empty()} + int{drops} > 1)
    return MakeError(Reason::INVALID_REQUEST,
                     "give only one of adopt_store, drop_branch and drop_generation");
  if (drops) return catalogue.RequireFeatureLevel(kFeatureLevel10, "deleting a generation");
  return request.force ? MakeError(Reason::INVALID_REQUEST, "force requires drop_generation")
                       : absl::OkStatus();
}

std::vector<RestorePointInfo> PointsIn(const stored::BackupAnswer& answer) {
  std::vector<RestorePointInfo> points;
  for (int i = 0; i < std::min(answer.times_ms_size(), answer.complete_size()); ++i)
    points.push_back({WallTime(answer.times_ms(i)), answer.complete(i)});
  return points;
}

RestorePointInfo OnlyPointIn(const stored::BackupAnswer& answer) {
  const std::vector<RestorePointInfo> points = PointsIn(answer);
  RestorePointInfo point = points.empty() ? RestorePointInfo{} : points.front();
  point.partitions = answer.partitions();
  point.bytes = answer.bytes();
  point.losses.assign(answer.losses().begin(), answer.losses().end());
  point.groups = answer.groups();
  point.warnings.assign(answer.warnings().begin(), answer.warnings().end());
  for (const stored::StalePartition& stale : answer.stale())
    point.stale_partitions.push_back(StrCat(stale.name(), ": ", stale.cause()));
  point.stale_partitions.insert(point.stale_partitions.end(), answer.lost_records().begin(),
                                answer.lost_records().end());
  return point;
}

void DescribeVerification(const BackupHealth& health, const BackupParts& parts,
                          BrokerSight& sight) {
  if (health.damaged_objects > 0)
    sight.backup_damaged =
        StrCat(health.damaged_objects, " object(s) cannot be read, such as ", health.damaged_key);
  const Nanos allowed = std::max(parts.options.verify_period, BackupOptions::kLeastLate);
  if (!health.verified_since ||
      parts.clock.Wall() - *health.verified_since <= allowed / kMillisecond)
    return;
  sight.backup_unverified =
      StrCat("some objects have not been read since ", FormatPointTime(*health.verified_since),
             health.verification_failure.empty() ? "" : ": ", health.verification_failure);
}

}  // namespace

BrokerBackup::BrokerBackup(BackupParts parts, Gate& gate, BrokerMetrics& metrics)
    : parts_(std::move(parts)),
      admission_{gate, metrics, parts_.clock, parts_.host.requests()},
      owned_(parts_.options.store != nullptr ? std::make_shared<BackupEngine>(parts_, status_)
                                             : nullptr),
      engine_(owned_) {}

BrokerBackup::~BrokerBackup() = default;

void BrokerBackup::Start() {
  if (parts_.options.store == nullptr) return;
  parts_.home.Post([weak = engine_] {
    if (const auto engine = weak.lock()) engine->Start();
  });
}

void BrokerBackup::Stop(Task done) {
  if (parts_.options.store == nullptr) return done();
  parts_.home.Post([this, done = std::move(done)]() mutable {
    if (const auto engine = std::exchange(owned_, nullptr)) engine->Stop();
    done();
  });
}

absl::Status BrokerBackup::CheckEnabled() const {
  if (parts_.options.store == nullptr)
    return WithAdvice(MakeError(Reason::INVALID_CONFIG, "node ", parts_.directory.identity().node,
                                " makes no backup, because object_store.url is not set"),
                      "Set it on every broker, and restart them.");
  return parts_.catalogue.RequireFeatureLevel(kFeatureLevel7, "a backup");
}

void BrokerBackup::Serve(BackupPeerRequest request, Reply<ForwardReply> reply) {
  parts_.home.Post([weak = engine_, enabled = CheckEnabled(), request = std::move(request),
                    reply = std::move(reply)]() mutable {
    if (!enabled.ok()) return reply(enabled);
    const auto engine = weak.lock();
    if (engine == nullptr) return reply(BrokerStopping());
    stored::BackupCall call;
    if (!call.ParseFromString(request.call))
      return reply(MakeError(Reason::INVALID_REQUEST, "the call about the backup does not parse"));
    engine->Serve(call, [reply = std::move(reply)](
                            const absl::StatusOr<stored::BackupAnswer>& answer) mutable {
      if (!answer.ok()) return reply(answer.status());
      reply(ForwardReply{Index{}, {}, {}, answer->SerializeAsString()});
    });
  });
}

void BrokerBackup::Describe(BrokerSight& sight) const {
  if (parts_.options.store == nullptr) return;
  sight.backup_failing = MessageOf(CheckEnabled());
  const std::optional<BackupHealth> health = status_.Get();
  if (!health) return;
  sight.backup_failing = health->failure;
  sight.archive_failing = health->archive_failure;
  DescribeVerification(*health, parts_, sight);
  if (parts_.options.interval == 0 ||
      parts_.clock.Wall() - health->safe_until <= parts_.options.late_after() / kMillisecond)
    return;
  sight.backup_late = StrCat(health->has_point ? "the newest complete restore point is from "
                                               : "no complete restore point is known since ",
                             FormatPointTime(health->safe_until));
}

template <class T, class Request, class Convert>
void BrokerBackup::Ask(const RequestContext& context, Rpc rpc, const Request& request,
                       const stored::BackupCall& call, Reply<T> reply, Convert convert) {
  const auto pending = admission_.Admit(context, rpc, request, std::move(reply));
  if (!pending) return;
  absl::Status valid = CheckEnabled();
  if (call.kind() == stored::BackupCall::KIND_RESTORE_TOPIC)
    valid.Update(CheckTopicRestore(call, parts_.catalogue));
  if constexpr (std::is_same_v<Request, CreateRestorePointRequest>)
    valid.Update(CheckPreparation(request, parts_.catalogue));
  parts_.home.Post([weak = engine_, valid, pending, call, convert, context] {
    if (!valid.ok()) return pending->Answer(valid);
    const auto engine = weak.lock();
    if (engine == nullptr) return pending->Answer(BrokerStopping());
    engine->AskController(call, context,
                          [pending, convert](const absl::StatusOr<stored::BackupAnswer>& answer) {
                            if (!answer.ok()) return pending->Answer(answer.status());
                            pending->Answer(convert(*answer));
                          });
  });
}

void BrokerBackup::CreateRestorePoint(RequestContext context, CreateRestorePointRequest request,
                                      Reply<RestorePointInfo> reply) {
  stored::BackupCall call = CallOfKind(stored::BackupCall::KIND_CREATE);
  if (!request.drop_branch.empty()) call.set_kind(stored::BackupCall::KIND_DROP_BRANCH);
  if (request.adopt_store) call.set_kind(stored::BackupCall::KIND_ADOPT_STORE);
  if (!request.drop_generation.empty()) call.set_kind(stored::BackupCall::KIND_DROP_GENERATION);
  call.set_generation(request.drop_generation.substr(0, kMostDroppedIdBytes));
  call.set_force(request.force);
  call.set_branch(request.drop_branch.substr(0, kMostDroppedIdBytes));
  Ask(context, Rpc::kCreateRestorePoint, request, call, std::move(reply), &OnlyPointIn);
}

void BrokerBackup::ListRestorePoints(RequestContext context, ListRestorePointsRequest request,
                                     Reply<ListRestorePointsReply> reply) {
  if (parts_.options.store == nullptr || request.other_generations) {
    const auto pending =
        admission_.Admit(context, Rpc::kListRestorePoints, request, std::move(reply));
    if (!pending) return;
    return parts_.home.Post([weak = engine_, pending, limit = request.limit] {
      const auto engine = weak.lock();
      if (engine == nullptr) return pending->Answer(ListRestorePointsReply{});
      engine->ListOtherGenerations(limit, AnswerWith(pending));
    });
  }
  stored::BackupCall call = CallOfKind(stored::BackupCall::KIND_LIST);
  call.set_most_points(request.limit);
  Ask(context, Rpc::kListRestorePoints, request, call, std::move(reply),
      [this](const stored::BackupAnswer& answer) {
        ListRestorePointsReply out{PointsIn(answer), parts_.options.store->url(),
                                   parts_.catalogue.generation().ToString(), answer.failure()};
        for (const int64_t time : answer.damaged_ms()) out.damaged.emplace_back(time);
        for (const int64_t time : answer.unchecked_ms()) out.unchecked.emplace_back(time);
        out.unchecked_cause = answer.unchecked_cause();
        out.lost_records.assign(answer.lost_records().begin(), answer.lost_records().end());
        for (const stored::OtherBranch& branch : answer.other_branches()) {
          out.other_branches.push_back({branch.id(), {}});
          for (const int64_t time : branch.times_ms())
            out.other_branches.back().times.emplace_back(time);
        }
        return out;
      });
}

void BrokerBackup::VerifyRestorePoint(RequestContext context, VerifyRestorePointRequest request,
                                      Reply<RestorePointInfo> reply) {
  Ask(context, Rpc::kVerifyRestorePoint, request,
      CallOfKind(stored::BackupCall::KIND_VERIFY, request.time), std::move(reply), &OnlyPointIn);
}

void BrokerBackup::RestoreTopic(RequestContext context, RestoreTopicRequest request,
                                Reply<RestorePointInfo> reply) {
  Ask(context, Rpc::kRestoreTopic, request, TopicRestoreCall(request), std::move(reply),
      &OnlyPointIn);
}

// Any broker can fill a queue, and this one has the caller's identity for the declaration.
void BrokerBackup::RestoreQueue(RequestContext context, RestoreQueueRequest request,
                                Reply<RestorePointInfo> reply) {
  context.virtual_host = request.virtual_host;
  const auto pending = admission_.Admit(context, Rpc::kRestoreQueue, request, std::move(reply));
  if (!pending) return;
  parts_.home.Post([weak = engine_, enabled = CheckEnabled(), pending, context, request] {
    if (!enabled.ok()) return pending->Answer(enabled);
    const auto engine = weak.lock();
    if (engine == nullptr) return pending->Answer(BrokerStopping());
    engine->RestoreQueue(context, request, AnswerWith(pending));
  });
}

}  // namespace varve::server
