#include "server/object_storage/backup/engine/broker_backup.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/broker_watch.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/engine/backup_engine.h"
#include "server/object_storage/backup/restore/restore_requests.h"
#include "server/partition/partition_host.h"

namespace varve::server {

namespace {

constexpr size_t kMostDroppedIdBytes = 64;

stored::BackupCall CallOfKind(stored::BackupCall::Kind kind, WallTime time = {}) {
  stored::BackupCall call;
  call.set_kind(kind);
  call.set_point_ms(time.value());
  return call;
}

absl::Status CheckPreparation(const v1::CreateRestorePointRequest& request) {
  const bool drops = !request.drop_generation().empty();
  if (int{request.adopt_store()} + int{!request.drop_branch().empty()} + int{drops} > 1)
    return MakeError(Reason::INVALID_REQUEST,
                     "give only one of adopt_store, drop_branch and drop_generation");
  if (drops) return absl::OkStatus();
  return request.force() ? MakeError(Reason::INVALID_REQUEST, "force requires drop_generation")
                         : absl::OkStatus();
}

std::string AuditedPreparation(const v1::CreateRestorePointRequest& request) {
  const auto dropped = [](std::string_view what, const std::string& id) {
    return id.empty() ? "" : StrCat(", drop ", what, " ", QuoteText(id, 64));
  };
  return StrCat(request.adopt_store() ? ", adopt the store" : "",
                dropped("branch", request.drop_branch()),
                dropped("generation", request.drop_generation()), request.force() ? ", force" : "");
}

template <class PointReply>
PointReply ReplyWithPoint(const stored::BackupAnswer& answer) {
  PointReply reply;
  v1::RestorePoint& point = *reply.mutable_point();
  const bool named = !answer.times_ms().empty() && !answer.complete().empty();
  point.set_time_ms(named ? answer.times_ms(0) : 0);
  point.set_complete(!named || answer.complete(0));
  point.set_partitions(answer.partitions());
  point.set_bytes(answer.bytes());
  for (const stored::StalePartition& stale : answer.stale())
    point.add_stale_partitions(StrCat(stale.name(), ": ", stale.cause()));
  point.mutable_stale_partitions()->MergeFrom(answer.lost_records());
  return reply;
}

v1::ListRestorePointsReply ListingOf(const stored::BackupAnswer& answer, const BackupParts& parts) {
  v1::ListRestorePointsReply reply;
  for (int i = 0; i < std::min(answer.times_ms_size(), answer.complete_size()); ++i) {
    v1::RestorePoint& point = *reply.add_points();
    point.set_time_ms(answer.times_ms(i));
    point.set_complete(answer.complete(i));
  }
  reply.set_store_url(parts.options.store->url());
  reply.set_generation(parts.catalogue.generation().ToString());
  reply.set_failure(answer.failure());
  *reply.mutable_damaged_times_ms() = answer.damaged_ms();
  *reply.mutable_unchecked_times_ms() = answer.unchecked_ms();
  reply.set_unchecked_cause(answer.unchecked_cause());
  *reply.mutable_lost_records() = answer.lost_records();
  for (const stored::OtherBranch& branch : answer.other_branches()) {
    v1::BackupBranch& added = *reply.add_other_branches();
    added.set_id(branch.id());
    *added.mutable_times_ms() = branch.times_ms();
  }
  return reply;
}

void DescribeVerification(const BackupHealth& health, const BackupParts& parts,
                          BrokerSight& sight) {
  if (health.damaged_objects > 0)
    sight.backup_damaged =
        StrCat(health.damaged_objects, " object(s) cannot be read, such as ", health.damaged_key);
  const Nanos allowed = std::max(parts.verify_period(), BackupOptions::kLeastLate);
  if (!health.verified_since) return;
  // A broker can read only while it runs, but a pass that fails does not catch up.
  const int64_t age_ms = health.verification_failure.empty()
                             ? parts.host.clock_watch().RanMsSince(*health.verified_since)
                             : parts.clock.Wall() - *health.verified_since;
  if (age_ms <= allowed / kMillisecond) return;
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
  return absl::OkStatus();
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
  if (parts_.interval() == 0 || parts_.host.clock_watch().RanMsSince(health->safe_until) <=
                                    parts_.late_after() / kMillisecond)
    return;
  sight.backup_late = StrCat(health->has_point ? "the newest complete restore point is from "
                                               : "no complete restore point is known since ",
                             FormatPointTime(health->safe_until));
}

void BrokerBackup::AddMethods(AdminMethods& methods) {
  const auto add = [&]<class Context, class Request, class Answer>(
                       Rpc rpc,
                       void (BrokerBackup::*method)(Context, const Request&, Reply<Answer>)) {
    methods.Add<Request, Answer>(rpc, std::bind_front(method, this));
  };
  add(Rpc::kCreateRestorePoint, &BrokerBackup::CreateRestorePoint);
  add(Rpc::kListRestorePoints, &BrokerBackup::ListRestorePoints);
  add(Rpc::kVerifyRestorePoint, &BrokerBackup::VerifyRestorePoint);
  add(Rpc::kRestoreTopic, &BrokerBackup::RestoreTopic);
  add(Rpc::kRestoreQueue, &BrokerBackup::RestoreQueue);
}

template <class T, class Convert>
void BrokerBackup::Ask(const RequestContext& context, Rpc rpc, const AdminRequest& request,
                       const absl::Status& valid, const stored::BackupCall& call, Reply<T> reply,
                       Convert convert) {
  const auto pending = admission_.Admit(context, rpc, request, std::move(reply));
  if (!pending) return;
  absl::Status possible = CheckEnabled();
  possible.Update(valid);
  parts_.home.Post([weak = engine_, possible, pending, call, convert, context] {
    if (!possible.ok()) return pending->Answer(possible);
    const auto engine = weak.lock();
    if (engine == nullptr) return pending->Answer(BrokerStopping());
    engine->AskController(call, context,
                          [pending, convert](const absl::StatusOr<stored::BackupAnswer>& answer) {
                            if (!answer.ok()) return pending->Answer(answer.status());
                            pending->Answer(convert(*answer));
                          });
  });
}

void BrokerBackup::CreateRestorePoint(const RequestContext& context,
                                      const v1::CreateRestorePointRequest& request,
                                      Reply<v1::CreateRestorePointReply> reply) {
  stored::BackupCall call = CallOfKind(stored::BackupCall::KIND_CREATE);
  if (!request.drop_branch().empty()) call.set_kind(stored::BackupCall::KIND_DROP_BRANCH);
  if (request.adopt_store()) call.set_kind(stored::BackupCall::KIND_ADOPT_STORE);
  if (!request.drop_generation().empty()) call.set_kind(stored::BackupCall::KIND_DROP_GENERATION);
  call.set_generation(request.drop_generation().substr(0, kMostDroppedIdBytes));
  call.set_force(request.force());
  call.set_branch(request.drop_branch().substr(0, kMostDroppedIdBytes));
  Ask(context, Rpc::kCreateRestorePoint, {request, {}, AuditedPreparation(request)},
      CheckPreparation(request), call, std::move(reply),
      &ReplyWithPoint<v1::CreateRestorePointReply>);
}

void BrokerBackup::ListRestorePoints(const RequestContext& context,
                                     const v1::ListRestorePointsRequest& request,
                                     Reply<v1::ListRestorePointsReply> reply) {
  if (parts_.options.store == nullptr || request.other_generations()) {
    const auto pending = admission_.Admit(context, Rpc::kListRestorePoints,
                                          AdminRequest(request, {}), std::move(reply));
    if (!pending) return;
    return parts_.home.Post([weak = engine_, pending, limit = request.limit()] {
      const auto engine = weak.lock();
      if (engine == nullptr) return pending->Answer(v1::ListRestorePointsReply());
      engine->ListOtherGenerations(limit, AnswerWith(pending));
    });
  }
  stored::BackupCall call = CallOfKind(stored::BackupCall::KIND_LIST);
  call.set_most_points(request.limit());
  Ask(context, Rpc::kListRestorePoints, {request, {}}, absl::OkStatus(), call, std::move(reply),
      [this](const stored::BackupAnswer& answer) { return ListingOf(answer, parts_); });
}

void BrokerBackup::VerifyRestorePoint(const RequestContext& context,
                                      const v1::VerifyRestorePointRequest& request,
                                      Reply<v1::VerifyRestorePointReply> reply) {
  Ask(context, Rpc::kVerifyRestorePoint, {request, {}}, absl::OkStatus(),
      CallOfKind(stored::BackupCall::KIND_VERIFY, WallTime(request.time_ms())), std::move(reply),
      &ReplyWithPoint<v1::VerifyRestorePointReply>);
}

void BrokerBackup::RestoreTopic(const RequestContext& context,
                                const v1::RestoreTopicRequest& request,
                                Reply<v1::RestoreTopicReply> reply) {
  const stored::BackupCall call = TopicRestoreCall(request);
  Ask(context, Rpc::kRestoreTopic, {request, ScopeOf(request)}, CheckTopicRestore(request), call,
      std::move(reply), [](const stored::BackupAnswer& answer) {
        auto restored = ReplyWithPoint<v1::RestoreTopicReply>(answer);
        *restored.mutable_losses() = answer.losses();
        restored.set_groups(answer.groups());
        *restored.mutable_warnings() = answer.warnings();
        return restored;
      });
}

// Any broker can fill a queue, and this one has the caller's identity for the declaration.
void BrokerBackup::RestoreQueue(RequestContext context, const v1::RestoreQueueRequest& request,
                                Reply<v1::RestoreQueueReply> reply) {
  context.virtual_host = request.virtual_host();
  const auto pending = admission_.Admit(context, Rpc::kRestoreQueue,
                                        AdminRequest(request, ScopeOf(request)), std::move(reply));
  if (!pending) return;
  parts_.home.Post([weak = engine_, enabled = CheckEnabled(), pending, context, request] {
    if (!enabled.ok()) return pending->Answer(enabled);
    const auto engine = weak.lock();
    if (engine == nullptr) return pending->Answer(BrokerStopping());
    engine->RestoreQueue(context, request, AnswerWith(pending));
  });
}

}  // namespace varve::server
