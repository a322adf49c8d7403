#include "server/controller/security_writer.h"

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/controller/entity_key.h"
#include "server/security/revocations.h"
#include "server/security/security_plan.h"

namespace varve::server {

SecurityWriter::SecurityWriter(KeyedLog& log, const SecurityStore& store,
                               const Catalogue& catalogue)
    : log_(log), store_(store), catalogue_(catalogue) {}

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
  absl::StatusOr<SecurityPlan> plan = store_.Read([&](const SecurityData& data) {
    absl::StatusOr<SecurityPlan> planned = PlanSecurityChange(data, parsed);
    if (planned.ok() && catalogue_.feature_level() >= kFeatureLevel13)
      PlanRevocations(data, parsed, &*planned);
    return planned;
  });
  if (!plan.ok()) return change.reply(plan.status());
  std::string result = plan->result.SerializeAsString();
  if (plan->records.empty()) return change.reply(std::move(result));

  std::vector<KeyedChange> records;
  records.reserve(plan->records.size());
  for (SecurityRecord& record : plan->records)
    records.push_back(
        {EncodeEntityKey(SecurityKey(std::move(record.key))), std::move(record.value)});
  proposing_ = true;
  log_.ProposeAndFold(records, log_.deciding_in(),
                      [this, alive = lifetime_.token(), reply = std::move(change.reply),
                       result = std::move(result)](absl::Status status) mutable {
                        if (alive.expired())
                          status =
                              MakeError(Reason::OUTCOME_UNKNOWN, "the broker stopped meanwhile");
                        if (status.ok()) {
                          reply(std::move(result));
                        } else {
                          reply(std::move(status));
                        }
                        if (alive.expired()) return;
                        proposing_ = false;
                        StartWaiting();
                      });
}

}  // namespace varve::server
