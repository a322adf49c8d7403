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
    if (found.damaged()) memory->NoteDamage(found.key());
}

PointChecker::PointChecker(const BackupParts& parts, CallBroker call, StoreMemory& memory,
                           StoreInventory& inventory, std::function<void()> changed)
    : parts_(parts),
      call_(std::move(call)),
      memory_(memory),
      inventory_(inventory),
      changed_(std::move(changed)) {}

void PointChecker::Check(Request request) {
  waiting_.push_back({std::move(request)});
  if (!running_) BeginPass();
}

Async<bool> PointChecker::AwaitCheck() {
  const Future<bool> checked(parts_.home);
  Check({.done = checked.InlineSetter()});
  co_return co_await checked;
}

void PointChecker::CheckIfDue() {
  if (!running_ && parts_.clock.Now() >= due_at_ && !inventory_.points().empty()) BeginPass();
}

void PointChecker::BeginPass() {
  running_ = true;
  pass_begun_ = parts_.clock.Now();
  for (Waiter& waiter : std::exchange(waiting_, {})) served_.push_back(std::move(waiter));
  scope_.Start(RunPass(), std::bind_front(&PointChecker::EndPass, this));
}

AsyncOr<bool> PointChecker::RunPass() {
  const size_t unread_manifests = inventory_.unread_manifests();
  // In the background, the surveys before the points are recent enough.
  if (!served_.empty() || unread_manifests > 0)
    VARVE_CO_RETURN_IF_ERROR(co_await inventory_.Survey(kManifestsPerPass));
  if (!memory_.MayUse(inventory_.identities())) co_return ForeignStore(*parts_.options.store);
  VARVE_CO_RETURN_IF_ERROR(co_await ForgetThawed());
  const bool has_new_waiter =
      std::ranges::any_of(served_, [](const Waiter& one) { return !one.through; });
  if (has_new_waiter) co_await AskLeaders();
  absl::Status hindrance;
  VARVE_CO_ASSIGN_OR_RETURN(const size_t lists, co_await ReadLists(&hindrance));
  VARVE_CO_RETURN_IF_ERROR(co_await CheckSegments());
  const size_t damaged = inventory_.damaged().size();
  inventory_.Judge();
  const bool progressed = lists > 0 || inventory_.damaged().size() > damaged ||
                          inventory_.unread_manifests() != unread_manifests;
  hindrance.Update(inventory_.manifest_failure());
  failure_ = std::string(MessageOf(hindrance));
  memory_.ForgetDamage(std::bind_front(&StoreInventory::HasOutlived, &inventory_));
  co_await Publish();
  co_return progressed;
}

// Some archive tiers do not show in a listing, so a read that failed there is remembered too.
AsyncStatus PointChecker::ForgetThawed() {
  std::set<std::string> keys;
  for (const stored::StoreDamage& damage : memory_.damage())
    if (damage.cold()) keys.insert(damage.key());
  VARVE_CO_ASSIGN_OR_RETURN(const std::set<std::string> cold, co_await probe_.Run(keys));
  memory_.ForgetDamage([&](const stored::StoreDamage& one) {
    return one.cold() && keys.contains(one.key()) && !cold.contains(one.key());
  });
  co_return absl::OkStatus();
}

// The audit belongs to the scope, because it goes on when the patience has ended.
Async<void> PointChecker::AskLeaders() {
  const Future<absl::Status> ended(parts_.home);
  ended.SetAt(parts_.clock.Now() + kLeadersPatience, absl::OkStatus());
  scope_.Start(AuditLeaders(), ended.InlineSetter());
  (co_await ended).IgnoreError();
}

AsyncStatus PointChecker::AuditLeaders() {
  std::set<NodeId> nodes = {parts_.directory.identity().node};
  for (const BrokerInfo& broker : parts_.view.brokers())
    if (parts_.view.IsLive(broker.node)) nodes.insert(broker.node);
  const auto audit = co_await AskForAudits(call_, nodes, RoundId(), memory_.UnreadableKeys());
  if (!audit.ok() || audit->findings().empty()) co_return audit.status();
  NoteFindings(*audit, &memory_);
  if (!running_) due_at_ = {};
  co_await Publish();
  co_return absl::OkStatus();
}

// The newest lists are last, and each is read from a sound point if possible.
std::vector<PointChecker::ListSource> PointChecker::PlanLists() {
  std::vector<ListSource> unread;
  for (const std::shared_ptr<PointNeeds::Run>& run : inventory_.needs().runs()) {
    if (run->read) continue;
    const PointName* source = nullptr;
    for (const PointName& point : PointsWithin(inventory_.points(), run->points))
      if (!run->others.contains(point.round) &&
          (source == nullptr || IsDamaged(*source) || !IsDamaged(point)))
        source = &point;
    if (source != nullptr) unread.push_back({*source, run});
  }
  std::ranges::stable_sort(unread, {}, [](const ListSource& one) { return one.point.round; });
  return unread;
}

AsyncOr<size_t> PointChecker::ReadLists(absl::Status* failure) {
  std::vector<ListSource> unread = PlanLists();
  Manifest manifest;
  size_t read = 0;
  for (; !unread.empty() && read < kListsPerPass; unread.pop_back()) {
    const absl::Status status = co_await ReadList(unread.back(), &manifest);
    if (status.ok() && !unread.back().run->expired) ++read;
    if (status.ok() || IsDamaged(unread.back().point)) continue;
    if (!IsUnreadable(status) || ObjectKeyOf(status).empty()) {
      *failure = status;
      break;
    }
    VARVE_CO_RETURN_IF_ERROR(co_await CheckOwnStore(parts_.store(), memory_.identity_key()));
    memory_.NoteFailedRead(status, "");
    inventory_.Judge();
    ++read;
  }
  co_return read;
}

AsyncStatus PointChecker::ReadList(ListSource source, Manifest* manifest) {
  if (NameOf(*manifest) != source.point) {
    VARVE_CO_ASSIGN_OR_RETURN(*manifest, co_await ReadManifest(parts_.store(), source.point));
  }
  const stored::LogImage* image = FindImage(*manifest, source.run->group);
  if (image == nullptr || PointNeeds::VersionOf(image->cut()) != source.run->version) {
    source.run->others.insert(source.point.round);
    co_return absl::OkStatus();
  }
  ImageReader reader(parts_.store(), source.point.generation, *image);
  reader.SkipToState();
  VARVE_CO_RETURN_IF_ERROR(co_await reader.ReadAll(nullptr));
  if (!source.run->expired)
    inventory_.needs().NoteList(source.run, reader.archived().value_or(ArchiveList()));
  co_return absl::OkStatus();
}

AsyncStatus PointChecker::CheckSegments() {
  ArchiveCheck segments(parts_.store(), parts_.catalogue.generation(),
                        {.lists = true,
                         .probe = &inventory_.probe(),
                         .identity_key = memory_.identity_key(),
                         .known = &inventory_.needs().contents()});
  inventory_.needs().AddRowsTo(&segments);
  VARVE_CO_RETURN_IF_ERROR(co_await segments.Run());
  inventory_.needs().NoteChecked(segments);
  co_return absl::OkStatus();
}

Async<void> PointChecker::Publish() {
  inventory_.Judge();
  changed_();
  (co_await memory_.Save()).IgnoreError();
}

void PointChecker::EndPass(const absl::StatusOr<bool>& progressed) {
  if (!progressed.ok()) failure_ = std::string(MessageOf(progressed.status()));
  const MonoTime now = parts_.clock.Now();
  due_at_ = now + std::max(kShortestPassPause, kPausePerPassTime * (now - pass_begun_));
  const std::set<RoundId>& unchecked = inventory_.unchecked();
  for (Waiter& waiter : std::exchange(served_, {})) {
    if (progressed.ok() && !waiter.through) {
      waiter.through = inventory_.points().empty() ? RoundId{} : inventory_.points().back().round;
      if (waiter.request.on_pass) waiter.request.on_pass();
    }
    const bool checked =
        waiter.through && (unchecked.empty() || *unchecked.begin() > waiter.through);
    if (progressed.value_or(false) && !checked) {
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
Async<void> PointChecker::Recheck(RoundId verified) {
  co_await AwaitCheck();
  std::vector<std::string> keys;
  for (const stored::StoreDamage& damage : memory_.damage()) {
    const std::optional<NeededObject> object = inventory_.FindObject(damage.key());
    if (object && (object->row || !damage.has_point() || object->points.Contains(verified)))
      keys.push_back(damage.key());
  }
  for (; !keys.empty(); keys.pop_back()) {
    const std::optional<NeededObject> object = inventory_.FindObject(keys.back());
    if (!object) continue;
    const absl::Status status = co_await verifier_.Verify(*object, inventory_.points());
    if (status.ok())
      memory_.ForgetDamage(
          [&](const stored::StoreDamage& one) { return one.key() == keys.back(); });
  }
  co_await Publish();
}

}  // namespace varve::server
