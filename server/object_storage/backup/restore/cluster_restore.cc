#include "server/object_storage/backup/restore/cluster_restore.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/new_history.h"
#include "server/controller/entity_key.h"
#include "server/controller/formation.h"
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
  finder_.emplace(*source_, parts_.home, options_.choice);
}

template <class Step>
auto ClusterRestore::Then(Step step) {
  return [this, step](const absl::Status& status) { status.ok() ? step() : done_(status); };
}

absl::Status ClusterRestore::CheckDirectory(const std::optional<RestoreMarker>& marker,
                                            bool joins) const {
  if (!source_) return absl::OkStatus();
  if (!marker && !parts_.directory.groups().empty())
    return WithAdvice(
        MakeError(Reason::CONFIG_FILE_INVALID, "restore requires an empty data directory, and ",
                  parts_.path, " holds a cluster"),
        kKeepOrRestoreAnew);
  if (joins && (!marker || marker->unfinished))
    options_.warn(std::string(kSettingsLeftOver),
                  MakeError(Reason::CONFIG_FILE_INVALID, "this broker joins a running cluster. ",
                            kKeepOrRestoreAnew));
  return ReconcileRestoreSettings(parts_, options_, marker);
}

void ClusterRestore::Run(const Formed* formed, ObjectStore::Done done) {
  done_ = std::move(done);
  const auto read = ReadRestoreMarker(parts_.files, parts_.path);
  if (!read.ok()) return done_(read.status());
  const RestoreMarker marker = read->value_or(RestoreMarker());
  const bool follows = formed != nullptr && formed->loads_share;
  const bool joins = formed != nullptr && !formed->founds && !follows;
  if (const absl::Status usable = CheckDirectory(*read, joins); !usable.ok()) return done_(usable);
  // The cluster has begun to run, which it does only after this directory has reported its share.
  if (marker.unfinished && joins && formed->metadata_epoch == ReplicaEpoch(1))
    return Finish(marker.unfinished->time);
  if (marker.unfinished && (joins || !source_))
    return done_(MakeError(Reason::CONFIG_FILE_INVALID, parts_.path,
                           " holds an unfinished restore: start with --restore to continue it, or "
                           "empty the directory"));
  ApplyPause(marker);
  if (!source_ || (read->has_value() && !marker.unfinished)) return done_(absl::OkStatus());
  // It learns of the pause from the heartbeats of the other brokers.
  if (joins) return done_(WriteRestoreMarker(parts_.files, parts_.path, {}));
  calls_.emplace(*source_, parts_.home);
  share_ = exchange_.OwnShare();
  point_time_ = marker.unfinished.value_or(PointName{{}, {}, parts_.clock.Wall()}).time;
  if (follows) return Follow();
  if (formed != nullptr) with_restore_ = formed->with_restore;
  if (marker.unfinished) return Lead(*marker.unfinished);
  finder_->Run([this](const absl::StatusOr<PointName>& point) {
    point.ok() ? Lead(*point) : done_(point.status());
  });
}

void ClusterRestore::ReadPoint(const PointName& point, Task next) {
  source_->Watch(point);
  calls_->ReadManifest(
      point, [this, next = std::move(next)](absl::StatusOr<Manifest> manifest) mutable {
        if (!manifest.ok()) return done_(manifest.status());
        loader_.reset();
        point_ = *std::move(manifest);
        loader_.emplace(parts_, options_, *source_, own_store_ ? &*own_store_ : nullptr, point_);
        next();
      });
}

// --- The first broker

void ClusterRestore::Lead(const PointName& point) {
  ReadPoint(point, [this, point] {
    absl::Status status = CheckPoint();
    if (status.ok()) status = WriteRestoreMarker(parts_.files, parts_.path, {point, WallTime{}});
    if (!status.ok()) return done_(status);
    loader_->Read(options_.without_topics, Then([this] { ReserveTerms(); }));
  });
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
void ClusterRestore::ReserveTerms() {
  const bool claims = point_.has_lineage();
  TermReservation::Options options{{{&*source_, claims ? options_.store : nullptr}},
                                   HighestTermIn(point_),
                                   kTermsOfRestoredCluster,
                                   parts_.directory.identity().directory,
                                   WallTime(point_.time_ms())};
  if (options_.own_store != nullptr && options_.own_store->url() != options_.store->url())
    options.sites.push_back(
        {options_.own_store, claims ? options_.own_store : nullptr, /*required=*/false});
  terms_.emplace(parts_.home, parts_.clock, std::move(options)).Run(Then([this] {
    GatherShares();
  }));
}

void ClusterRestore::GatherShares() {
  if (!terms_->unrecorded().ok())
    options_.warn(
        "the source cannot record the new leader epochs, so only the clock makes those of a later "
        "restore "
        "higher",
        terms_->unrecorded());
  plan_.set_cluster_id(StoredId(parts_.directory.identity().cluster));
  plan_.set_generation(StoredId(parts_.directory.identity().directory));
  plan_.set_point_key(PointKey(NameOf(point_)));
  plan_.set_term(terms_->term().value());
  plan_.set_offset_gap(
      ChooseOffsetGap(options_.offset_gap, parts_.directory.identity().directory, 0));
  // To accept a loss, the restore must read every object before it writes the list that names them.
  plan_.set_defers_history(point_.has_lineage() && !options_.accept_loss);
  *plan_.add_shares() = share_;
  for (const NodeId node : with_restore_) plan_.add_shares()->set_node(node.value());
  if (const absl::Status resumed = exchange_.Resume(&plan_); !resumed.ok()) return done_(resumed);
  const std::vector<std::string> settings = RestoreSettingsOf(options_);
  plan_.mutable_settings()->Assign(settings.begin(), settings.end());
  // An earlier run's assignment may name a damaged topic that is now left out.
  const auto assign = [this, nodes = plan_.nodes()] {
    *plan_.mutable_nodes() = nodes;
    LoadFirstShare();
  };
  plan_.clear_nodes();
  exchange_.AwaitShares(
      &plan_, "the free space of the other brokers",
      [](const stored::RestoreShare&) { return true; }, Then(assign));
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

// The others load meanwhile.
void ClusterRestore::LoadFirstShare() {
  if (const absl::Status assigned = AssignShares(); !assigned.ok()) return done_(assigned);
  exchange_.AnnouncePlan(plan_);
  loader_->Load(plan_, plan_.mutable_shares(0), Then([this] {
                  exchange_.AwaitShares(
                      &plan_, "the shares of the other brokers",
                      [nodes = NodesOfLogs(point_, plan_)](const stored::RestoreShare& share) {
                        return HasLoadedAll(share, nodes);
                      },
                      Then([this] { LoadMetadata(); }));
                }));
}

void ClusterRestore::LoadMetadata() {
  if (const absl::Status saved = exchange_.Save(plan_); !saved.ok()) return done_(saved);
  loader_->LoadMetadata(plan_, Then([this] {
                          const absl::Status reported = loader_->ReportLosses();
                          reported.ok() ? Finish(WallTime(point_.time_ms())) : done_(reported);
                        }));
}

// --- The other brokers

void ClusterRestore::Follow() {
  exchange_.Announce(share_.SerializeAsString());
  exchange_.Poll([this](const ShareExchange::Answers& answers) { return TakeAnswers(answers); });
}

bool ClusterRestore::TakeAnswers(const ShareExchange::Answers& answers) {
  const storage::DirectoryIdentity& self = parts_.directory.identity();
  for (const auto& [node, answer] : answers) {
    const auto listed = std::ranges::find(answer.brokers, self.node, &BrokerInfo::node);
    if (answer.cluster != self.cluster || listed == answer.brokers.end()) continue;
    if (listed->directory != self.directory) {
      done_(WithAdvice(
          MakeError(Reason::FOREIGN_DIRECTORY,
                    "the cluster has started with another data directory of node ", self.node,
                    ", which holds its share of the restore"),
          "Start this broker on that directory. If it is lost, restore the whole cluster again."));
    } else {
      Finish(point_time_);
    }
    return true;
  }
  const NodeId first = parts_.formation->options().seeds.front().node;
  const auto answer = answers.find(first);
  RestorePlan plan;
  const bool plans = answer != answers.end() && plan.ParseFromString(answer->second.restore) &&
                     !plan.cluster_id().empty();
  if (plans && plan.cluster_id() != StoredId(self.cluster)) {
    done_(MakeError(Reason::FOREIGN_DIRECTORY, "node ", first, " has begun another restore: empty ",
                    parts_.path));
    return true;
  }
  if (const absl::Status agreed = CheckSettingsAgainstPlan(options_, plan); !agreed.ok()) {
    done_(agreed);
    return true;
  }
  if (!plans || plan.nodes().empty() || std::ranges::equal(plan.nodes(), plan_.nodes())) {
    exchange_.NoteWait(StrCat("node ", first,
                              answer == answers.end() ? " (no answer; see its log)" : "",
                              loaded() ? " to start the cluster" : " to assign the shares"));
    return false;
  }
  plan_ = std::move(plan);
  LoadShare();
  return true;
}

void ClusterRestore::LoadShare() {
  const std::optional<PointName> point = ParsePointKey(plan_.point_key());
  if (!point)
    return done_(MakeError(Reason::NEWER_FORMAT,
                           "the first broker names a restore point in an unknown form"));
  const absl::Status written = WriteRestoreMarker(parts_.files, parts_.path, {point, WallTime{}});
  if (!written.ok()) return done_(written);
  point_time_ = point->time;
  ReadPoint(*point, [this] {
    loader_->Read(TopicsLeftOut(point_, plan_), Then([this] {
                    loader_->Load(plan_, &share_, Then([this] {
                                    const absl::Status reported = loader_->ReportLosses();
                                    reported.ok() ? Follow() : done_(reported);
                                  }));
                  }));
  });
}

// --- The end

// The point lacks a history below feature level 10, and the dates in it are then believed.
void ClusterRestore::Finish(WallTime point_time) {
  ByteReader history(point_.clock_history());
  parts_.clock_watch.Resume(point_time, ClockHistory::Decode(&history));
  const WallTime now = parts_.clock_watch.BestWall();
  const RestoreMarker marker{
      std::nullopt, now - point_time > kOldPointMs ? now + ClockWatch::kPauseMs : WallTime{}};
  ApplyPause(marker);
  const absl::Status written = WriteRestoreMarker(parts_.files, parts_.path, marker);
  if (!written.ok() || !terms_) return done_(written);
  exchange_.Forget();
  const auto serve = [this, from = terms_->serves_from()](const absl::Status& /*put*/) {
    parts_.home.RunAt(from, lifetime_.Guard([this] { done_(absl::OkStatus()); }));
  };
  if (point_.has_lineage() || options_.own_store == nullptr) return serve({});
  // Metadata below feature level 9 cannot say that the new cluster never had a store. If this Put
  // fails, the backup asks the operator to adopt the store.
  options_.own_store->Put(IdentityKey(parts_.directory.identity().directory),
                          BytesSource(SharedBytes::Copy("varve backup\n")), parts_.home,
                          lifetime_.Guard(serve));
}

void ClusterRestore::ApplyPause(const RestoreMarker& marker) {
  if (marker.paused_until > WallTime{})
    parts_.clock_watch.NoteRestore(marker.paused_until - ClockWatch::kPauseMs);
}

}  // namespace varve::server
