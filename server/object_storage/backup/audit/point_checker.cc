#include "server/object_storage/backup/audit/point_checker.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/object_storage/archive/archive_check.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

// A point waits for the survey in flight, so that must be short.
constexpr int kManifestsPerPass = 128;
constexpr size_t kListsPerPass = 256;
constexpr Nanos kLeadersPatience = 2 * kSecond;
constexpr Nanos kShortestPassPause = 50 * kSecond;
// Passes in the background take at most a tenth of the time.
constexpr int kPausePerPassTime = 9;

}  // namespace

void NoteFindings(const SegmentFindings& findings, StoreMemory* memory) {
  for (const stored::SegmentFinding& finding : findings.faults)
    if (finding.cause().ends_with(kUnreadableObject)) memory->NoteDamage(finding.key());
}

PointChecker::PointChecker(const BackupParts& parts, CallBroker call, StoreMemory& memory,
                           StoreInventory& inventory, std::function<void()> changed)
    : parts_(parts),
      call_(std::move(call)),
      memory_(memory),
      inventory_(inventory),
      changed_(std::move(changed)),
      verifier_(*parts.options.store, parts.home) {}

void PointChecker::Check(Request request) {
  waiting_.push_back({std::move(request)});
  if (!running_) BeginPass();
}

void PointChecker::CheckIfDue() {
  if (!running_ && parts_.clock.Now() >= due_at_ && !inventory_.points().empty()) BeginPass();
}

// In the background, the surveys before the points are recent enough.
void PointChecker::BeginPass() {
  running_ = true;
  pass_begun_ = parts_.clock.Now();
  unread_manifests_ = inventory_.unread_manifests();
  for (Waiter& waiter : std::exchange(waiting_, {})) served_.push_back(std::move(waiter));
  if (served_.empty() && unread_manifests_ == 0) return OnSurvey(absl::OkStatus());
  inventory_.Survey(kManifestsPerPass,
                    lifetime_.Guard([this](const absl::Status& status) { OnSurvey(status); }));
}

void PointChecker::OnSurvey(const absl::Status& status) {
  if (!status.ok()) return EndPass(status, false);
  if (!memory_.MayUse(inventory_.identities()))
    return EndPass(ForeignStore(*parts_.options.store), false);
  if (std::ranges::all_of(served_, [](const Waiter& one) { return one.through.has_value(); }))
    return AuditRemote();
  AskLeaders([this] { AuditRemote(); });
}

void PointChecker::AskLeaders(Task done) {
  std::set<NodeId> nodes = {parts_.directory.identity().node};
  for (const BrokerInfo& broker : parts_.view.brokers())
    if (parts_.view.IsLive(broker.node)) nodes.insert(broker.node);
  const auto once = [next = std::make_shared<Task>(std::move(done))] {
    if (*next) std::exchange(*next, nullptr)();
  };
  parts_.home.RunAt(parts_.clock.Now() + kLeadersPatience, lifetime_.Guard(once));
  AskForAudits(call_, nodes, {}, memory_.UnreadableKeys(),
               lifetime_.Guard([this, once](const absl::StatusOr<SegmentFindings>& findings) {
                 if (!findings.ok() || findings->faults.empty()) return once();
                 NoteFindings(*findings, &memory_);
                 if (!running_) due_at_ = {};
                 Publish(once);
               }));
}

void PointChecker::AuditRemote() {
  audit_ =
      std::make_unique<RemoteAudit>(*parts_.options.store, parts_.home, inventory_.remote(),
                                    RemoteAudit::Options{inventory_.points(), inventory_.damaged(),
                                                         kListsPerPass, memory_.identity_key()});
  audit_->Run(lifetime_.GuardOn(parts_.home, [this](absl::StatusOr<RemoteAudit::Outcome> outcome) {
    audit_.reset();
    if (!outcome.ok()) return EndPass(outcome.status(), false);
    const size_t damaged = inventory_.damaged().size();
    for (const std::string& key : outcome->unreadable) memory_.NoteDamage(key);
    inventory_.Judge();
    const bool progressed = outcome->lists_read > 0 || inventory_.damaged().size() > damaged ||
                            inventory_.unread_manifests() != unread_manifests_;
    outcome->stopped.Update(inventory_.manifest_failure());
    failure_ = std::string(MessageOf(outcome->stopped));
    memory_.ForgetDamage(std::bind_front(&StoreInventory::HasOutlived, &inventory_));
    Publish([this, progressed] { EndPass(absl::OkStatus(), progressed); });
  }));
}

void PointChecker::Publish(Task done) {
  inventory_.Judge();
  changed_();
  memory_.Save([done = std::move(done)](const absl::Status& /*status*/) mutable { done(); });
}

void PointChecker::EndPass(const absl::Status& status, bool progressed) {
  if (!status.ok()) failure_ = std::string(MessageOf(status));
  const MonoTime now = parts_.clock.Now();
  due_at_ = now + std::max(kShortestPassPause, kPausePerPassTime * (now - pass_begun_));
  const std::set<RoundId>& unchecked = inventory_.unchecked();
  for (Waiter& waiter : std::exchange(served_, {})) {
    if (status.ok() && !waiter.through) {
      waiter.through = inventory_.points().empty() ? RoundId{} : inventory_.points().back().round;
      if (waiter.request.on_pass) waiter.request.on_pass();
    }
    if (progressed && !unchecked.empty() && *unchecked.begin() <= waiter.through) {
      served_.push_back(std::move(waiter));
    } else if (waiter.request.done) {
      waiter.request.done();
    }
  }
  running_ = false;
  if (!served_.empty() || !waiting_.empty()) BeginPass();
}

// A pack may consist of valid entries and still fail a point, so only a point that needs it can
// clear such a failure.
void PointChecker::Recheck(RoundId verified, Task done) {
  auto recheck = [this, verified, done = std::move(done)]() mutable {
    std::vector<std::string> keys;
    for (const stored::StoreDamage& damage : memory_.damage()) {
      const std::optional<NeededObject> object = inventory_.FindObject(damage.key());
      if (object && (object->row || !damage.has_point() || object->points.Contains(verified)))
        keys.push_back(damage.key());
    }
    RecheckNext(std::move(keys), std::move(done));
  };
  Check({.done = std::move(recheck)});
}

void PointChecker::RecheckNext(std::vector<std::string> keys, Task done) {
  std::optional<NeededObject> object;
  while (!keys.empty() && !(object = inventory_.FindObject(keys.back()))) keys.pop_back();
  if (!object) return Publish(std::move(done));
  verifier_.Verify(
      *object, inventory_.points(),
      [this, keys = std::move(keys), done = std::move(done)](const absl::Status& status) mutable {
        if (status.ok())
          memory_.ForgetDamage(
              [&](const stored::StoreDamage& one) { return one.key() == keys.back(); });
        keys.pop_back();
        RecheckNext(std::move(keys), std::move(done));
      });
}

}  // namespace varve::server
