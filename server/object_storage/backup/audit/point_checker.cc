#include "server/object_storage/backup/audit/point_checker.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/object_storage/archive/archive_auditor.h"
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

void NoteFindings(const stored::BackupAnswer& audit, StoreMemory* memory) {
  for (const stored::SegmentFinding& found : audit.findings())
    // check-allow(error-text): brokers of 0.3.0 do not set `damaged`
    if (found.has_damaged() ? found.damaged() : found.cause().ends_with(kHiddenFaultSuffix))
      memory->NoteDamage(found.key());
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
  ForgetThawed([this] {
    if (std::ranges::all_of(served_, [](const Waiter& one) { return one.through.has_value(); }))
      return PlanLists();
    AskLeaders([this] { PlanLists(); });
  });
}

// Some archive tiers do not show in a listing, so a read that failed there is remembered too.
void PointChecker::ForgetThawed(Task next) {
  std::set<std::string> keys;
  for (const stored::StoreDamage& damage : memory_.damage())
    if (damage.cold()) keys.insert(damage.key());
  probe_.Run(keys, [this, keys, next = std::move(next)](
                       const absl::StatusOr<std::set<std::string>>& cold) mutable {
    if (!cold.ok()) return EndPass(cold.status(), false);
    memory_.ForgetDamage([&](const stored::StoreDamage& one) {
      return one.cold() && keys.contains(one.key()) && !cold->contains(one.key());
    });
    next();
  });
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
               lifetime_.Guard([this, once](const absl::StatusOr<stored::BackupAnswer>& audit) {
                 if (!audit.ok() || audit->findings().empty()) return once();
                 NoteFindings(*audit, &memory_);
                 if (!running_) due_at_ = {};
                 Publish(once);
               }));
}

// The newest lists come first, and each is read from a sound point if possible.
void PointChecker::PlanLists() {
  unread_.clear();
  lists_read_ = 0;
  list_failure_ = absl::OkStatus();
  for (const std::shared_ptr<PointNeeds::Run>& run : inventory_.needs().runs()) {
    if (run->read) continue;
    const PointName* source = nullptr;
    for (const PointName& point : PointsWithin(inventory_.points(), run->points))
      if (!run->others.contains(point.round) &&
          (source == nullptr || IsDamaged(*source) || !IsDamaged(point)))
        source = &point;
    if (source != nullptr) unread_.emplace_back(*source, run);
  }
  std::ranges::stable_sort(unread_, {}, [](const auto& one) { return one.first.round; });
  ReadNextList();
}

void PointChecker::ReadNextList() {
  reader_.reset();
  if (unread_.empty() || lists_read_ >= kListsPerPass || !list_failure_.ok())
    return CheckSegments();
  const auto& [point, run] = unread_.back();
  if (NameOf(manifest_) != point)
    return calls_.ReadManifest(point, [this](absl::StatusOr<Manifest> manifest) {
      if (!manifest.ok()) return OnList(manifest.status());
      manifest_ = *std::move(manifest);
      ReadNextList();
    });
  auto end = lifetime_.GuardOn(parts_.home, [this](const absl::Status& read) { OnList(read); });
  const stored::LogImage* image = FindImage(manifest_, run->group);
  if (image == nullptr || PointNeeds::VersionOf(image->cut()) != run->version) {
    run->others.insert(point.round);
    return end(absl::OkStatus());
  }
  reader_.emplace(*parts_.options.store, parts_.home, point.generation, *image);
  reader_->SkipToState();
  reader_->ReadAll(nullptr, std::move(end));
}

void PointChecker::OnList(const absl::Status& status) {
  const auto [point, run] = std::move(unread_.back());
  unread_.pop_back();
  if (status.ok() && !run->expired) {
    if (reader_) inventory_.needs().NoteList(run, reader_->archived().value_or(ArchiveList()));
    ++lists_read_;
  }
  if (status.ok() || IsDamaged(point)) return ReadNextList();
  if (!IsUnreadable(status) || ObjectKeyOf(status).empty()) {
    list_failure_ = status;
    return ReadNextList();
  }
  CheckOwnStore(*parts_.options.store, memory_.identity_key(), parts_.home,
                lifetime_.Guard([this, status](const absl::Status& own) {
                  if (!own.ok()) return EndPass(own, false);
                  memory_.NoteFailedRead(status, "");
                  inventory_.Judge();
                  ++lists_read_;
                  ReadNextList();
                }));
}

void PointChecker::CheckSegments() {
  manifest_ = Manifest();
  segments_.emplace(*parts_.options.store, parts_.home, parts_.catalogue.generation(),
                    ArchiveCheck::Options{.lists = true,
                                          .probe = &inventory_.probe(),
                                          .identity_key = memory_.identity_key(),
                                          .known = &inventory_.needs().contents()});
  inventory_.needs().AddRowsTo(&*segments_);
  segments_->Run([this](const absl::Status& status) {
    if (status.ok()) inventory_.needs().NoteChecked(*segments_);
    segments_.reset();
    if (!status.ok()) return EndPass(status, false);
    const size_t damaged = inventory_.damaged().size();
    inventory_.Judge();
    const bool progressed = lists_read_ > 0 || inventory_.damaged().size() > damaged ||
                            inventory_.unread_manifests() != unread_manifests_;
    list_failure_.Update(inventory_.manifest_failure());
    failure_ = std::string(MessageOf(list_failure_));
    memory_.ForgetDamage(std::bind_front(&StoreInventory::HasOutlived, &inventory_));
    Publish([this, progressed] { EndPass(absl::OkStatus(), progressed); });
  });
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
    const bool checked =
        waiter.through && (unchecked.empty() || *unchecked.begin() > waiter.through);
    if (progressed && !checked) {
      served_.push_back(std::move(waiter));
    } else {
      waiter.request.done(checked);
    }
  }
  running_ = false;
  if (!served_.empty() || !waiting_.empty()) BeginPass();
}

// A pack may consist of valid entries and still fail a point, so only a point that needs it can
// clear such a failure.
void PointChecker::Recheck(RoundId verified, Task done) {
  auto recheck = [this, verified, done = std::move(done)](bool /*checked*/) mutable {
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
