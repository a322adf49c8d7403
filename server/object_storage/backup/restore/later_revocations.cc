#include "server/object_storage/backup/restore/later_revocations.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/feature_level.h"
#include "server/cluster/stored_settings.h"
#include "server/controller/entity_key.h"
#include "server/controller/entity_values.h"
#include "server/security/common_access.h"
#include "server/security/enforcement_plan.h"
#include "varve/state/v1/metadata.pb.h"

namespace varve::server {
namespace {

// The points of one history that come after the restored point, in ascending order.
struct LaterHistory {
  std::vector<PointName> points;
  // It is that of a cluster which was restored from this backup, perhaps from a still earlier
  // point. What such a cluster has lacked from its start was not revoked.
  bool restored = false;
};

struct LaterMetadata {
  WallTime time;
  KeyedValues values;
};

AsyncOr<std::vector<LaterHistory>> FindLaterHistories(AsyncStore store, PointName point) {
  VARVE_CO_ASSIGN_OR_RETURN(const auto generations,
                            co_await ReadGenerations(store, /*origins=*/true));
  const auto own = std::ranges::find(generations, point.generation, &Generation::id);
  std::vector<LaterHistory> histories;
  if (own == generations.end()) co_return histories;
  const auto is_later = [&point](const PointName& other) { return point.round < other.round; };
  if (std::ranges::any_of(own->points, is_later)) {
    VARVE_CO_ASSIGN_OR_RETURN(const auto branches,
                              co_await ReadBranches(store, own->points, own->points));
    for (const Branch& branch : branches) {
      std::vector<PointName> points = branch.points;
      if (std::ranges::count(points, point) == 0) continue;
      std::erase_if(points, std::not_fn(is_later));
      if (!points.empty()) histories.push_back({std::move(points)});
    }
  }
  // A rehearsal began while the original still made points, and its changes do not count.
  for (auto other = generations.rbegin(); other != generations.rend(); ++other)
    if (other->DescendsFrom(own->id) && other->points.size() > 1 &&
        WallTime(other->origin.restored_ms()) >= own->newest())
      histories.push_back({other->points, /*restored=*/true});
  co_return histories;
}

AsyncOr<KeyedValues> ReadMetadataOfPoint(AsyncStore store, PointName point) {
  VARVE_CO_ASSIGN_OR_RETURN(const Manifest manifest, co_await ReadManifest(store, point));
  const stored::LogImage* image = FindImage(manifest, kMetadataGroup);
  if (image == nullptr) co_return MakeError(Reason::DATA_LOSS, "the point has no metadata");
  ImageReader reader(store, point.generation, *image);
  KeyedValues values;
  VARVE_CO_RETURN_IF_ERROR(co_await reader.ReadAll(&values));
  co_return values;
}

// Reads the first of the points that is not damaged. Damage is a usual reason to restore an earlier
// point, and neighbours share their objects, so the steps grow.
AsyncOr<std::optional<LaterMetadata>> ReadFirstIntact(AsyncStore store,
                                                      std::vector<PointName> points,
                                                      const RestoreOptions& options) {
  for (size_t i = 0; i < points.size(); i += 1 + i / 4) {
    absl::StatusOr<KeyedValues> values = co_await ReadMetadataOfPoint(store, points[i]);
    if (values.ok()) co_return LaterMetadata{points[i].time, *std::move(values)};
    if (!IsUnreadable(values.status())) co_return values.status();
    options.warn(StrCat("the later point ", FormatPointTime(points[i].time),
                        " cannot be read, so check the users and ACLs for revoked access"),
                 values.status());
  }
  co_return std::optional<LaterMetadata>();
}

// Returns `metadata` with the changes that were made between `first` and `last`.
KeyedValues WithChangesBetween(KeyedValues metadata, const KeyedValues& first,
                               const KeyedValues& last) {
  for (const auto& [key, value] : first)
    if (!last.contains(key)) metadata.erase(key);
  for (const auto& [key, value] : last)
    if (const auto was = first.find(key); was == first.end() || was->second != value)
      metadata[key] = value;
  return metadata;
}

AsyncOr<std::optional<LaterMetadata>> ReadLaterMetadata(AsyncStore store, LaterHistory history,
                                                        const KeyedValues& metadata,
                                                        const RestoreOptions& options) {
  const std::vector<PointName> newest_first(history.points.rbegin(), history.points.rend());
  VARVE_CO_ASSIGN_OR_RETURN(auto last, co_await ReadFirstIntact(store, newest_first, options));
  if (!last || !history.restored) co_return last;
  VARVE_CO_ASSIGN_OR_RETURN(const auto first,
                            co_await ReadFirstIntact(store, history.points, options));
  if (first) last->values = WithChangesBetween(metadata, first->values, last->values);
  co_return last;
}

absl::StatusOr<SecurityData> SecurityDataOf(const KeyedValues& metadata) {
  SecurityData data;
  const std::string prefix = EntityTypePrefix(EntityType::kSecurity);
  for (auto at = metadata.lower_bound(prefix);
       at != metadata.end() && at->first.starts_with(prefix); ++at) {
    VARVE_ASSIGN_OR_RETURN(EntityKey key, DecodeEntityKey(at->first));
    VARVE_RETURN_IF_ERROR(data.Apply({std::move(key.security), at->second}));
  }
  return data;
}

// The most that the state gives to clients without a login. Empty before the upgrade to feature
// level 13, when the brokers' configurations decide that.
absl::StatusOr<std::optional<AnonymousRights>> StoredAnonymousRights(const KeyedValues& metadata,
                                                                     const SecurityData& data) {
  const auto at = metadata.find(EncodeEntityKey(ClusterSettingsKey()));
  if (at == metadata.end()) return std::nullopt;
  VARVE_ASSIGN_OR_RETURN(const StoredSettings settings, StoredSettings::Decode(at->second));
  if (settings.ValueOf(RowOf(ClusterSetting::kAuthentication)) == "required")
    return AnonymousRights::kNone;
  if (settings.upgraded() && !data.upgrade) return std::nullopt;
  const bool limited = data.HasSuperUser() || (data.upgrade && data.upgrade->anonymous_acls());
  return limited && !HasAclsOfUpgrade(data) ? AnonymousRights::kAcls : AnonymousRights::kAll;
}

absl::Status UnstatedAnonymousRights(AnonymousRights later) {
  using enum AnonymousRights;
  return WithAdvice(
      MakeError(Reason::CONFIG_FILE_INVALID,
                "the point is from before feature level 13, and does not record whether clients "
                "had to log in; with this configuration, those without a login would get ",
                later == kAll ? "all data past the users and ACLs"
                              : "more than a later point gives them"),
      StrCat("Give every broker security.authentication=required",
             later == kNone
                 ? ""
                 : ", or security.anonymous_rights=acls to hold such clients to the ACLs of "
                   "ANONYMOUS",
             ", and start it again. To keep the cluster open to them, set "
             "security.anonymous_rights=all",
             later == kAll ? "." : " and restore.regrant=true."));
}

// Changes the restored metadata, and keeps what the last step needs to know of the earlier ones.
class RestoredAccess {
 public:
  RestoredAccess(const RestoreOptions& options, KeyedValues* metadata)
      : options_(options), metadata_(*metadata), original_(*metadata) {}

  absl::Status Revise(const LaterMetadata& later) {
    VARVE_ASSIGN_OR_RETURN(const SecurityData was, SecurityDataOf(metadata_));
    VARVE_ASSIGN_OR_RETURN(const SecurityData is, SecurityDataOf(later.values));
    secured_ = secured_ || is.HasSuperUser();
    VARVE_ASSIGN_OR_RETURN(const auto rights, StoredAnonymousRights(later.values, is));
    later_rights_ = std::max(later_rights_, rights.value_or(AnonymousRights::kAll));
    VARVE_RETURN_IF_ERROR(KeepStricterLogins(later.values));
    stored::ClusterValue cluster;
    const bool stores_revocations =
        cluster.ParseFromString(metadata_[EncodeEntityKey(ClusterKey())]) &&
        cluster.feature_level() >= kFeatureLevel13;
    return Apply(KeepCommonAccess(was, is, later.time, stores_revocations));
  }

  // Reports the decisions only if the restore goes on.
  absl::Status Finish(WallTime now) {
    VARVE_ASSIGN_OR_RETURN(const SecurityData original, SecurityDataOf(original_));
    VARVE_ASSIGN_OR_RETURN(const SecurityData revised, SecurityDataOf(metadata_));
    const absl::Status kept =
        Apply(KeepAdministrator(original, revised, secured_, options_.admin_password, now));
    if (!kept.ok())
      return WithAdvice(kept,
                        "Or set restore.regrant=true to get the users, passwords and rights of "
                        "the point, including those that were revoked since.");
    VARVE_RETURN_IF_ERROR(CheckAnonymousRights());
    for (const std::string& note : notes_) options_.report_access(note);
    return absl::OkStatus();
  }

  // The upgrade of the restored cluster would take a configuration that says nothing about logins
  // for that of an open cluster.
  [[nodiscard]] absl::Status CheckAnonymousRights() const {
    VARVE_ASSIGN_OR_RETURN(const SecurityData data, SecurityDataOf(metadata_));
    VARVE_ASSIGN_OR_RETURN(const auto stored, StoredAnonymousRights(metadata_, data));
    const bool protects = !data.users.empty() || data.acls.size() > 0;
    if (stored || (!protects && later_rights_ == AnonymousRights::kAll) ||
        options_.anonymous_rights >= later_rights_)
      return absl::OkStatus();
    return UnstatedAnonymousRights(later_rights_);
  }

 private:
  // Requiring logins revokes the access of the clients that have none.
  absl::Status KeepStricterLogins(const KeyedValues& later) {
    const std::string key = EncodeEntityKey(ClusterSettingsKey());
    if (!metadata_.contains(key) || !later.contains(key)) return absl::OkStatus();
    VARVE_ASSIGN_OR_RETURN(StoredSettings settings, StoredSettings::Decode(metadata_[key]));
    VARVE_ASSIGN_OR_RETURN(const StoredSettings newer, StoredSettings::Decode(later.at(key)));
    for (const ClusterSettingRow& row : ClusterSettingRows()) {
      const std::string was = settings.ValueOf(row);
      const std::string safer = SaferValue(row, was, newer.ValueOf(row));
      if (!row.guards_logins || IsSameValue(row, was, safer)) continue;
      settings.Assume(row, safer);
      notes_.push_back(StrCat(row.name, " stays ", safer));
    }
    metadata_[key] = settings.Encode();
    return absl::OkStatus();
  }

  absl::Status Apply(const absl::StatusOr<AccessRevision>& revision) {
    if (!revision.ok()) return revision.status();
    for (const SecurityRecord& record : revision->records) {
      const std::string key = EncodeEntityKey(SecurityKey(record.key));
      if (record.value) metadata_[key] = *record.value;
      if (!record.value) metadata_.erase(key);
    }
    notes_.insert(notes_.end(), revision->notes.begin(), revision->notes.end());
    return absl::OkStatus();
  }

  const RestoreOptions& options_;
  KeyedValues& metadata_;
  const KeyedValues original_;
  std::vector<std::string> notes_;
  bool secured_ = false;
  AnonymousRights later_rights_ = AnonymousRights::kAll;  // the least that a later point gives
};

}  // namespace

AsyncStatus ApplyLaterRevocations(AsyncStore store, PointName point, const RestoreOptions& options,
                                  WallTime now, KeyedValues* metadata) {
  RestoredAccess access(options, metadata);
  if (options.regrant) {
    VARVE_CO_RETURN_IF_ERROR(access.CheckAnonymousRights());
    options.report_access("restore.regrant gives back all access that was revoked after the point");
    co_return absl::OkStatus();
  }
  VARVE_CO_ASSIGN_OR_RETURN(const auto histories, co_await FindLaterHistories(store, point));
  if (histories.empty()) co_return access.CheckAnonymousRights();
  for (const LaterHistory& history : histories) {
    VARVE_CO_ASSIGN_OR_RETURN(const auto later,
                              co_await ReadLaterMetadata(store, history, *metadata, options));
    if (later) VARVE_CO_RETURN_IF_ERROR(access.Revise(*later));
  }
  co_return access.Finish(now);
}

}  // namespace varve::server
