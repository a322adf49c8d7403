#include "server/object_storage/backup/restore/cluster_restore.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/new_history.h"
#include "server/controller/entity_key.h"
#include "server/controller/formation.h"
#include "server/object_storage/backup/restore/later_revocations.h"
#include "server/object_storage/backup/restore/restore_settings.h"

namespace varve::server {
namespace {

// Retention would delete much of an older restore point before anybody has looked at it.
constexpr int64_t kOldPointMs = int64_t{3600} * 1000;

absl::Status CheckOmitted(const std::set<std::string>& names, const Manifest& point) {
  for (const std::string& name : names) {
    const bool known = std::any_of(point.topics().begin(), point.topics().end(),
                                   [&](const auto& topic) { return topic.name() == name; });
    if (!known || IsInternalTopic(name))
      return WithAdvice(
          MakeError(Reason::CONFIG_FILE_INVALID, "restore.without_topics: \"", name,
                    known ? "\" cannot be left out" : "\" is not in the restore point"),
          "Remove that name. 'varve backup show --store URL' lists the topics.");
  }
  return absl::OkStatus();
}

}  // namespace

ClusterRestore::ClusterRestore(RestoreParts parts, RestoreOptions options)
    : parts_(std::move(parts)), options_(std::move(options)) {
  if (options_.store == nullptr) return;
  const auto report = [this](const absl::Status& why) {
    options_.warn("a call to the object store has failed, and is repeated", why);
  };
  source_.emplace(*options_.store, parts_.home, parts_.clock, options_.store_patience, report);
  if (options_.own_store != nullptr)
    own_store_.emplace(*options_.own_store, parts_.home, parts_.clock, options_.store_patience,
                       report);
}

absl::Status ClusterRestore::CheckDirectory(const std::optional<RestoreMarker>& marker,
                                            bool joins) const {
  if (!source_) return absl::OkStatus();
  if (!marker && !parts_.directory.groups().empty())
    return WithAdvice(
        MakeError(Reason::CONFIG_FILE_INVALID, "restore requires an empty data directory, and ",
                  parts_.path, " holds a cluster"),
        kKeepOrRestoreAnew);
  if (!options_.offset_gap && !joins && (!marker || marker->unfinished))
    return RestoreLacksOffsetGap();
  if (joins && (!marker || marker->unfinished))
    options_.warn(std::string(kSettingsLeftOver),
                  MakeError(Reason::CONFIG_FILE_INVALID, "this broker joins a running cluster. ",
                            kKeepOrRestoreAnew));
  return ReconcileRestoreSettings(parts_, options_, marker);
}

void ClusterRestore::Run(const Formed* formed, ObjectStore::Done done) {
  scope_.Start(Restore(formed), std::move(done));
}

// It uses `formed` only before it suspends.
AsyncStatus ClusterRestore::Restore(const Formed* formed) {
  VARVE_CO_ASSIGN_OR_RETURN(const auto read, ReadRestoreMarker(parts_.files, parts_.path));
  const RestoreMarker marker = read.value_or(RestoreMarker());
  const bool follows = formed != nullptr && formed->loads_share;
  const bool joins = formed != nullptr && !formed->founds && !follows;
  VARVE_CO_RETURN_IF_ERROR(CheckDirectory(read, joins));
  // The cluster has begun to run, which it does only after this directory has reported its share.
  if (marker.unfinished && joins && formed->metadata_epoch == ReplicaEpoch(1))
    co_return Finish(marker.unfinished->time);
  if (marker.unfinished && (joins || !source_))
    co_return MakeError(Reason::CONFIG_FILE_INVALID, parts_.path,
                        " holds an unfinished restore: start with --restore to continue it, or "
                        "empty the directory");
  ApplyPause(marker);
  if (!source_ || (read.has_value() && !marker.unfinished)) co_return absl::OkStatus();
  // It learns of the pause from the heartbeats of the other brokers.
  if (joins) co_return WriteRestoreMarker(parts_.files, parts_.path, {});
  share_ = exchange_.OwnShare();
  const WallTime point_time = marker.unfinished ? marker.unfinished->time : parts_.clock.Wall();
  if (follows) co_return co_await Follow(point_time);
  const auto others = formed != nullptr ? formed->with_restore : std::vector<NodeId>();
  co_return co_await Lead(marker.unfinished, others);
}

AsyncStatus ClusterRestore::ReadPoint(PointName point) {
  source_->Watch(point);
  VARVE_CO_ASSIGN_OR_RETURN(Manifest manifest,
                            co_await ReadManifest(AsyncStore(*source_, parts_.home), point));
  loader_.reset();
  point_ = std::move(manifest);
  loader_.emplace(parts_, options_, *source_, own_store_ ? &*own_store_ : nullptr, point_);
  co_return absl::OkStatus();
}

// --- The first broker

AsyncStatus ClusterRestore::Lead(std::optional<PointName> point, std::vector<NodeId> others) {
  if (!point) {
    const PointFinder finder({*source_, parts_.home}, options_.choice);
    VARVE_CO_ASSIGN_OR_RETURN(point, co_await finder.Run());
  }
  VARVE_CO_RETURN_IF_ERROR(co_await ReadPoint(*point));
  VARVE_CO_RETURN_IF_ERROR(CheckPoint());
  VARVE_CO_RETURN_IF_ERROR(WriteRestoreMarker(parts_.files, parts_.path, {point, WallTime{}}));
  VARVE_CO_RETURN_IF_ERROR(co_await loader_->Read(options_.without_topics));
  VARVE_CO_RETURN_IF_ERROR(co_await ApplyLaterRevocations(AsyncStore(*source_, parts_.home), *point,
                                                          options_, parts_.clock.Wall(),
                                                          loader_->mutable_metadata()));
  VARVE_CO_ASSIGN_OR_RETURN(const TermReservation terms,
                            co_await ReserveTerms(parts_.home, parts_.clock, WantedTerms()));
  if (!terms.unrecorded.ok())
    options_.warn(
        "the source cannot record the new leader epochs, so only the clock makes those of a later "
        "restore higher",
        terms.unrecorded);
  VARVE_CO_RETURN_IF_ERROR(co_await GatherShares(terms.term(), others));
  VARVE_CO_RETURN_IF_ERROR(AssignShares());
  // The others load meanwhile.
  exchange_.AnnouncePlan(plan_);
  VARVE_CO_RETURN_IF_ERROR(co_await loader_->Load(plan_, plan_.mutable_shares(0)));
  const auto nodes = NodesOfLogs(point_, plan_);
  const auto is_loaded = [&nodes](const stored::RestoreShare& share) {
    return HasLoadedAll(share, nodes);
  };
  VARVE_CO_RETURN_IF_ERROR(
      co_await exchange_.AwaitShares(&plan_, "the shares of the other brokers", is_loaded));
  VARVE_CO_RETURN_IF_ERROR(exchange_.Save(plan_));
  VARVE_CO_RETURN_IF_ERROR(co_await loader_->LoadMetadata(plan_));
  VARVE_CO_RETURN_IF_ERROR(loader_->ReportLosses());
  VARVE_CO_RETURN_IF_ERROR(Finish(WallTime(point_.time_ms())));
  exchange_.Forget();
  co_await MarkNewStore();
  co_await SleepUntil(parts_.home, terms.serves_from);
  co_return absl::OkStatus();
}

absl::Status ClusterRestore::CheckPoint() const {
  if (point_.cluster_id() == StoredId(parts_.directory.identity().cluster))
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "a restored cluster needs a new id, which keeps the former brokers out: "
                     "change or remove cluster_id, and empty the data directory");
  return CheckOmitted(options_.without_topics, point_);
}

// An earlier restore may have written to the new cluster's store, which need not work yet. Only a
// point of feature level 9 has a lineage, and only its store gets the objects of that level.
TermRequest ClusterRestore::WantedTerms() {
  const bool claims = point_.has_lineage();
  TermRequest request{{{&*source_, claims ? options_.store : nullptr}},
                      HighestTermIn(point_),
                      kTermsOfRestoredCluster,
                      parts_.directory.identity().directory,
                      WallTime(point_.time_ms())};
  if (options_.own_store != nullptr && options_.own_store->url() != options_.store->url())
    request.sites.push_back(
        {options_.own_store, claims ? options_.own_store : nullptr, /*required=*/false});
  return request;
}

AsyncStatus ClusterRestore::GatherShares(Term term, const std::vector<NodeId>& others) {
  plan_.set_cluster_id(StoredId(parts_.directory.identity().cluster));
  plan_.set_generation(StoredId(parts_.directory.identity().directory));
  plan_.set_point_key(PointKey(NameOf(point_)));
  plan_.set_term(term.value());
  plan_.set_offset_gap(
      ChooseOffsetGap(options_.offset_gap.value_or(0), parts_.directory.identity().directory, 0));
  // To accept a loss, the restore must read every object before it writes the list that names them.
  plan_.set_defers_history(point_.has_lineage() && !options_.accept_loss);
  *plan_.add_shares() = share_;
  for (const NodeId node : others) plan_.add_shares()->set_node(node.value());
  VARVE_CO_RETURN_IF_ERROR(exchange_.Resume(&plan_));
  const std::vector<std::string> settings = RestoreSettingsOf(options_);
  plan_.mutable_settings()->Assign(settings.begin(), settings.end());
  // An earlier run's assignment may name a damaged topic that is now left out.
  const auto nodes = plan_.nodes();
  plan_.clear_nodes();
  const auto any = [](const stored::RestoreShare& /*share*/) { return true; };
  VARVE_CO_RETURN_IF_ERROR(
      co_await exchange_.AwaitShares(&plan_, "the free space of the other brokers", any));
  *plan_.mutable_nodes() = nodes;
  co_return absl::OkStatus();
}

absl::Status ClusterRestore::AssignShares() {
  VARVE_RETURN_IF_ERROR(AssignLogs(point_, options_.without_topics, options_.check_space, &plan_));
  uint64_t usable = 0;
  for (const stored::RestoreShare& share : plan_.shares())
    usable += UsableBytes(share.free_bytes());
  const bool knows_all = std::cmp_equal(plan_.shares_size(), options_.brokers);
  if (options_.check_space && knows_all && loader_->ReplicatedBytes() > usable)
    return LackOfSpace("with all its replicas, the restore point", loader_->ReplicatedBytes(),
                       "all brokers together", usable);
  return exchange_.Save(plan_);
}

// Metadata below feature level 9 cannot say that the new cluster never had a store. If this Put
// fails, the backup asks the operator to adopt the store.
Async<void> ClusterRestore::MarkNewStore() {
  if (point_.has_lineage() || options_.own_store == nullptr) co_return;
  const AsyncStore store(*options_.own_store, parts_.home);
  const std::string key = IdentityKey(parts_.directory.identity().directory);
  (co_await store.Put(key, SharedBytes::Copy("varve backup\n"))).IgnoreError();
}

// --- The other brokers

// A broker may finish without the manifest, and then keeps the given `point_time`.
AsyncStatus ClusterRestore::Follow(WallTime point_time) {
  for (bool has_news = true;;) {
    if (has_news) exchange_.Announce(share_.SerializeAsString());
    const ShareExchange::Answers answers = co_await exchange_.Poll(/*pauses=*/!has_news);
    VARVE_CO_ASSIGN_OR_RETURN(const bool started, HasClusterStarted(answers));
    if (started) co_return Finish(point_time);
    VARVE_CO_ASSIGN_OR_RETURN(has_news, TakePlan(answers));
    if (!has_news) continue;
    const std::optional<PointName> point = ParsePointKey(plan_.point_key());
    if (!point)
      co_return MakeError(Reason::NEWER_FORMAT,
                          "the first broker names a restore point in an unknown form");
    point_time = point->time;
    VARVE_CO_RETURN_IF_ERROR(co_await LoadShare(*point));
  }
}

absl::StatusOr<bool> ClusterRestore::HasClusterStarted(
    const ShareExchange::Answers& answers) const {
  const storage::DirectoryIdentity& self = parts_.directory.identity();
  for (const auto& [node, answer] : answers) {
    const auto listed = std::ranges::find(answer.brokers, self.node, &BrokerInfo::node);
    if (answer.cluster != self.cluster || listed == answer.brokers.end()) continue;
    if (listed->directory == self.directory) return true;
    return WithAdvice(
        MakeError(Reason::FOREIGN_DIRECTORY,
                  "the cluster has started with another data directory of node ", self.node,
                  ", which holds its share of the restore"),
        "Start this broker on that directory. If it is lost, restore the whole cluster again.");
  }
  return false;
}

absl::StatusOr<bool> ClusterRestore::TakePlan(const ShareExchange::Answers& answers) {
  const NodeId first = parts_.formation->options().seeds.front().node;
  const auto answer = answers.find(first);
  RestorePlan plan;
  const bool plans = answer != answers.end() && plan.ParseFromString(answer->second.restore) &&
                     !plan.cluster_id().empty();
  if (plans && plan.cluster_id() != StoredId(parts_.directory.identity().cluster))
    return MakeError(Reason::FOREIGN_DIRECTORY, "node ", first,
                     " has begun another restore: empty ", parts_.path);
  VARVE_RETURN_IF_ERROR(CheckSettingsAgainstPlan(options_, plan));
  if (!plans || plan.nodes().empty() || std::ranges::equal(plan.nodes(), plan_.nodes())) {
    exchange_.NoteWait(StrCat("node ", first,
                              answer == answers.end() ? " (no answer; see its log)" : "",
                              loaded() ? " to start the cluster" : " to assign the shares"));
    return false;
  }
  plan_ = std::move(plan);
  return true;
}

AsyncStatus ClusterRestore::LoadShare(PointName point) {
  VARVE_CO_RETURN_IF_ERROR(WriteRestoreMarker(parts_.files, parts_.path, {point, WallTime{}}));
  VARVE_CO_RETURN_IF_ERROR(co_await ReadPoint(point));
  VARVE_CO_RETURN_IF_ERROR(co_await loader_->Read(TopicsLeftOut(point_, plan_)));
  VARVE_CO_RETURN_IF_ERROR(co_await loader_->Load(plan_, &share_));
  co_return loader_->ReportLosses();
}

// --- The end

// The point lacks a history below feature level 10, and the dates in it are then believed.
absl::Status ClusterRestore::Finish(WallTime point_time) {
  ByteReader in(point_.clock_history());
  const std::optional<ClockHistory> history = ClockHistory::Decode(&in);
  ClockSteps steps;
  steps.corrections() = ClockLags::Decode(&in);
  parts_.clock_watch.Resume(point_time, history, std::nullopt, steps);
  const WallTime now = parts_.clock_watch.BestWall();
  const RestoreMarker marker{
      std::nullopt, now - point_time > kOldPointMs ? now + ClockWatch::kPauseMs : WallTime{}};
  ApplyPause(marker);
  return WriteRestoreMarker(parts_.files, parts_.path, marker);
}

void ClusterRestore::ApplyPause(const RestoreMarker& marker) {
  if (marker.paused_until > WallTime{})
    parts_.clock_watch.NoteRestore(marker.paused_until - ClockWatch::kPauseMs);
}

}  // namespace varve::server
