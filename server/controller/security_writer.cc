#include "server/controller/security_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/stored_settings.h"
#include "server/controller/entity_key.h"
#include "server/security/enforcement_plan.h"
#include "server/security/revocations.h"
#include "server/security/security_plan.h"

namespace varve::server {

namespace {

constexpr EventKind kAnonymousAclsWritten{"anonymous_acls_written", EventLevel::kWarn,
                                          "the upgrade has granted rights to ANONYMOUS"};

}  // namespace

SecurityWriter::SecurityWriter(KeyedLog& log, const SecurityStore& store,
                               const Catalogue& catalogue, EventSink& events)
    : log_(log), store_(store), catalogue_(catalogue), events_(events) {}

void SecurityWriter::ReviewUpgrade(WallTime now) {
  const AccessRules rules = store_.cluster_rules();
  const std::shared_ptr<const StoredSettings> settings = catalogue_.settings().stored();
  if (!rules.awaits_upgrade || proposing_ || settings == nullptr || !settings->awaited().empty() ||
      settings->files().empty())
    return;
  const bool anonymous_acls = std::ranges::any_of(settings->files(), [](const auto& file) {
    return file.second.contains("security.anonymous_rights");
  });
  AccessUpgrade upgrade = store_.Read([&](const SecurityData& data) {
    return PlanAccessUpgrade(data, rules.mode, anonymous_acls, now);
  });
  Propose(std::move(upgrade.records),
          [this, summary = std::move(upgrade.summary)](const absl::Status& status) {
            if (status.ok() && !summary.empty())
              events_.Emit(Event(kAnonymousAclsWritten, summary));
          });
}

void SecurityWriter::Change(ChangeSecurityRequest request, Reply<std::string> reply) {
  if (absl::Status deciding = log_.CheckDeciding(); !deciding.ok())
    return reply(std::move(deciding));
  if (waiting_.size() >= kMaxWaiting)
    return reply(MakeError(Reason::OVERLOADED, kMaxWaiting, " security changes are waiting"));
  waiting_.push_back({std::move(request), std::move(reply)});
  StartWaiting();
}

void SecurityWriter::Stop() {
  for (Waiting& change : std::exchange(waiting_, {})) change.reply(BrokerStopping());
}

void SecurityWriter::StartWaiting() {
  while (!proposing_ && !waiting_.empty()) {
    Waiting next = std::move(waiting_.front());
    waiting_.pop_front();
    Start(std::move(next));
  }
}

void SecurityWriter::Start(Waiting change) {
  absl::Status allowed = log_.CheckDeciding();
  SecurityChange parsed;
  if (!parsed.ParseFromString(change.request.change))
    allowed.Update(MakeError(Reason::INVALID_REQUEST, "the security change does not parse"));
  if (!allowed.ok()) return change.reply(std::move(allowed));
  const AccessRules rules = store_.cluster_rules();
  const auto plan_change = [&](const SecurityData& data) -> absl::StatusOr<SecurityPlan> {
    VARVE_RETURN_IF_ERROR(CheckChangeIsEnforced(rules, data, parsed));
    VARVE_ASSIGN_OR_RETURN(SecurityPlan planned, PlanSecurityChange(data, parsed));
    if (catalogue_.feature_level() >= kFeatureLevel13) PlanRevocations(data, parsed, &planned);
    return planned;
  };
  absl::StatusOr<SecurityPlan> plan = store_.Read(plan_change);
  if (!plan.ok()) return change.reply(plan.status());
  std::string result = plan->result.SerializeAsString();
  if (plan->records.empty()) return change.reply(std::move(result));

  Propose(std::move(plan->records), [reply = std::move(change.reply),
                                     result = std::move(result)](absl::Status status) mutable {
    if (!status.ok()) return reply(std::move(status));
    reply(std::move(result));
  });
}

void SecurityWriter::Propose(std::vector<SecurityRecord> records,
                             absl::AnyInvocable<void(absl::Status)> done) {
  std::vector<KeyedChange> changes;
  changes.reserve(records.size());
  for (SecurityRecord& record : records)
    changes.push_back(
        {EncodeEntityKey(SecurityKey(std::move(record.key))), std::move(record.value)});
  proposing_ = true;
  log_.ProposeAndFold(
      changes, log_.deciding_in(),
      [this, alive = lifetime_.token(), done = std::move(done)](absl::Status status) mutable {
        if (alive.expired())
          return done(MakeError(Reason::OUTCOME_UNKNOWN, "the broker stopped meanwhile"));
        done(std::move(status));
        if (alive.expired()) return;
        proposing_ = false;
        StartWaiting();
      });
}

}  // namespace varve::server
