#include "server/object_storage/backup/cluster_restore.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "server/controller/entity_key.h"
#include "server/object_storage/backup/restore/restored_groups.h"
#include "server/object_storage/backup/restore/restored_ids.h"
#include "server/partition/clock_from_logs.h"

namespace varve::server {
namespace {

// Retention would delete much of an old restore point before anybody has looked at it.
constexpr int64_t kOldPointMs = int64_t{3600} * 1000;
constexpr int64_t kRestorePauseMs = 24 * kOldPointMs;

absl::Status CheckOmitted(const std::set<std::string>& names, const Manifest& point) {
  for (const std::string& name : names) {
    const bool known = std::any_of(point.topics().begin(), point.topics().end(),
                                   [&](const auto& topic) { return topic.name() == name; });
    if (!known || IsInternalTopic(name))
      return MakeError(Reason::CONFIG_FILE_INVALID, "restore.without_topics: \"", name,
                       known ? "\" cannot be left out" : "\" is not in the restore point");
  }
  return absl::OkStatus();
}

// Tells a joining broker how old the restored data may be. The store may hold the new cluster's own
// backup by now, so unlike PointFinder it accepts several generations, and takes the oldest answer.
// It skips what it cannot read. Its pending call owns it.
class SourceAge : public std::enable_shared_from_this<SourceAge> {
 public:
  using Done = absl::AnyInvocable<void(WallTime)>;
  SourceAge(StoreCalls& calls, PointChoice choice, ClusterId cluster, WallTime now, Done done)
      : calls_(calls),
        choice_(choice),
        cluster_(cluster),
        now_(now),
        oldest_(now),
        done_(std::move(done)) {}

  // Answers with the time of the point, or with the present if no pause is needed.
  void Run() {
    calls_.ListGenerations(
        [self = shared_from_this()](absl::StatusOr<std::vector<DirectoryId>> generations) {
          if (generations.ok()) self->unlisted_ = *std::move(generations);
          self->ListNext();
        });
  }

 private:
  using Points = std::vector<PointName>;

  void ListNext() {
    if (unlisted_.empty()) return done_(oldest_);
    calls_.ListPoints(unlisted_.back(), [self = shared_from_this()](absl::StatusOr<Points> points) {
      self->unlisted_.pop_back();
      points.ok() && !points->empty() ? self->ReadOwner(*std::move(points)) : self->ListNext();
    });
  }

  void ReadOwner(Points points) {
    const PointName newest = points.back();
    calls_.ReadManifest(newest, [self = shared_from_this(), points = std::move(points)](
                                    const absl::StatusOr<Manifest>& manifest) {
      self->Note(points, manifest.ok() && manifest->cluster_id() == StoredId(self->cluster_));
    });
  }

  void Note(const Points& points, bool own) {
    // The cluster has run for so long that the pause of its first brokers is over.
    if (own && now_ - points.front().time > kRestorePauseMs) return done_(now_);
    const bool chosen =
        choice_.generation.empty() || choice_.generation == points.front().generation;
    if (const auto point = FindPoint(points, choice_.time); !own && chosen && point.ok())
      oldest_ = std::min(oldest_, point->time);
    ListNext();
  }

  StoreCalls& calls_;
  const PointChoice choice_;
  const ClusterId cluster_;
  const WallTime now_;
  WallTime oldest_;
  Done done_;
  std::vector<DirectoryId> unlisted_;
};

}  // namespace

ClusterRestore::ClusterRestore(RestoreParts parts, RestoreOptions options)
    : parts_(std::move(parts)),
      options_(std::move(options)),
      self_{parts_.directory.identity().node, ReplicaEpoch(1)} {
  if (options_.store == nullptr) return;
  finder_.emplace(*options_.store, parts_.home, options_.choice);
  calls_.emplace(*options_.store, parts_.home);
}

void ClusterRestore::Run(bool joins, ObjectStore::Done done) {
  done_ = std::move(done);
  const auto read = ReadRestoreMarker(parts_.files, parts_.path);
  if (!read.ok()) return done_(read.status());
  const std::optional<RestoreMarker>& marker = *read;
  if (marker && marker->unfinished) {
    if (options_.store != nullptr && !joins) return ReadPoint(*marker->unfinished);
    return done_(MakeError(Reason::CONFIG_FILE_INVALID, parts_.path,
                           " holds an unfinished restore: start with --restore to continue it, or "
                           "empty the directory"));
  }
  if (marker) ApplyPause(*marker);
  if (marker || options_.store == nullptr) return done_(absl::OkStatus());
  if (!parts_.directory.groups().empty())
    return done_(MakeError(Reason::CONFIG_FILE_INVALID,
                           "restore requires an empty data directory, and ", parts_.path,
                           " holds a cluster"));
  if (joins) return Join();
  finder_->Run([this](const absl::StatusOr<PointName>& point) {
    point.ok() ? ReadPoint(*point) : done_(point.status());
  });
}

// The point only decides about the pause. A broker that is replaced much later may not find it.
void ClusterRestore::Join() {
  std::make_shared<SourceAge>(*calls_, options_.choice, parts_.directory.identity().cluster,
                              parts_.clock.Wall(), [this](WallTime time) { Finish(time); })
      ->Run();
}

void ClusterRestore::ReadPoint(const PointName& point) {
  const PointChoice& choice = options_.choice;
  if ((choice.time != WallTime{} && choice.time < point.time) ||
      (!choice.generation.empty() && choice.generation != point.generation))
    return done_(MakeError(Reason::CONFIG_FILE_INVALID, parts_.path,
                           " holds a part of restore point ", FormatPointTime(point.time),
                           ": empty it to restore another one"));
  calls_->ReadManifest(point, [this, point](absl::StatusOr<Manifest> manifest) {
    if (!manifest.ok()) return done_(manifest.status());
    point_ = *std::move(manifest);
    absl::Status status = CheckOmitted(options_.without_topics, point_);
    if (point_.cluster_id() == StoredId(parts_.directory.identity().cluster))
      status = MakeError(Reason::CONFIG_FILE_INVALID,
                         "a restored cluster needs a new id, which keeps the former brokers out: "
                         "change or remove cluster_id, and empty the data directory");
    if (status.ok()) status = CheckOtherBrokers(point.time);
    if (status.ok()) status = WriteRestoreMarker(parts_.files, parts_.path, {point, WallTime{}});
    status.ok() ? ReadUsedTerms() : done_(status);
  });
}

// Each broker pauses retention by itself, so one that knows nothing of the restore would not.
absl::Status ClusterRestore::CheckOtherBrokers(WallTime point_time) const {
  if (options_.brokers_without_restore.empty() || parts_.clock.Wall() - point_time <= kOldPointMs)
    return absl::OkStatus();
  return MakeError(Reason::CONFIG_FILE_INVALID, "node ", options_.brokers_without_restore.front(),
                   " was started without --restore, so its retention would delete the old records "
                   "of this restore point at once: give every broker the same restore settings");
}

// An earlier restore may have written to the new cluster's store, which need not work yet.
void ClusterRestore::ReadUsedTerms() {
  source_terms_.emplace(*options_.store, parts_.home).Read([this](const absl::Status& status) {
    if (!status.ok()) return done_(status);
    const Term used = std::max(source_terms_->highest(), HighestTermIn(point_));
    if (options_.own_store == nullptr || options_.own_store->url() == options_.store->url())
      return ReadStateMachines(used);
    own_terms_.emplace(*options_.own_store, parts_.home)
        .Read([this, used](const absl::Status& /*read*/) {
          ReadStateMachines(std::max(used, own_terms_->highest()));
        });
  });
}

void ClusterRestore::ReadStateMachines(Term used) {
  jobs_.emplace(parts_.home, PartitionNames(point_));
  const RestoredTerm next = ChooseRestoredTerm(used, parts_.clock.Wall());
  term_ = next.term;
  serves_from_ = parts_.clock.Now() + next.wait;
  state_.emplace(*options_.store, parts_.home, point_, LossesOf(kMetadataGroup));
  state_->Read([this](absl::Status status) {
    if (status.ok()) status = PlanTopics();
    status.ok() ? LoadPartitions() : done_(status);
  });
}

absl::Status ClusterRestore::PlanTopics() {
  VARVE_ASSIGN_OR_RETURN(topics_, state_->Topics());
  std::erase_if(topics_, [this](const TopicEntry& topic) {
    return options_.without_topics.contains(topic.name);
  });
  const std::map<GroupId, std::string> covered = PartitionNames(point_);
  for (TopicEntry& topic : topics_) {
    PlaceRestoredTopic(self_, options_.brokers, &topic);
    for (const PartitionPlacement& placement : topic.partitions) {
      if (!covered.contains(placement.group))
        return MakeError(Reason::DATA_LOSS, "the restore point lacks topic \"", topic.name, "\"");
      const stored::LogImage* image = FindImage(point_, placement.group);
      if (image == nullptr) continue;
      total_bytes_ += HistoryBytes(*image);
      if (image->cut().archive_bytes() > 0 && options_.own_store == nullptr)
        return AddContext(NoStoreForArchive(), StrCat("topic \"", topic.name, "\""));
    }
  }
  return absl::OkStatus();
}

LoaderParts ClusterRestore::loader_parts() const {
  return {*options_.store,
          NameOf(point_),
          parts_.directory,
          parts_.home,
          term_,
          options_.own_store,
          parts_.directory.identity().directory};
}

// A stale partition that was never uploaded has no image, and begins like a new one.
void ClusterRestore::LoadPartitions() {
  const auto note = [this](uint64_t bytes) {
    bytes_ = std::min(bytes_ + bytes, total_bytes_);
    if (options_.progress) options_.progress({point_, bytes_, total_bytes_});
  };
  note(0);
  const std::map<GroupId, std::string> names = PartitionNames(point_);
  for (TopicEntry& topic : topics_) {
    for (PartitionPlacement& placement : topic.partitions) {
      const GroupId group = placement.group;
      LogLoad load{.group = group,
                   .replica = placement.founders.front(),
                   .image = FindImage(point_, group),
                   .report_loss = AboutPartition(LossesOf(group), names.at(group)),
                   .report_placeholder = AboutPartition(
                       [this, group](const std::string& loss) { losses_.Note(group, loss); },
                       names.at(group)),
                   .on_loaded = note,
                   .on_complete = [&placement](WallTime time) { placement.created = time; },
                   .before_install = [this, group] { return losses_.Save(group); }};
      if (load.image == nullptr) continue;
      PlanTail(&load);
      jobs_->Add(group, LogLoader::AsJob(loader_parts(), std::move(load)));
    }
  }
  jobs_->Run([this](const absl::Status& status) { status.ok() ? LoadMetadata() : done_(status); });
}

void ClusterRestore::PlanTail(LogLoad* load) const {
  const GroupId group = load->group;
  const auto is_among = [group](GroupId first, uint32_t count) {
    return group >= first && group < first + count;
  };
  if (is_among(kFirstTransactionsPartition, kTransactionsPartitions)) {
    load->keeps_key = [](std::string_view /*key*/) { return true; };
    load->add_tail = [this, group](LogTail& tail, const LoadedImage& loaded) {
      return FenceProducers(parts_.directory.identity().directory, loaded.values,
                            static_cast<uint32_t>(group - kFirstTransactionsPartition), &tail);
    };
  } else if (is_among(kFirstGroupsPartition, kGroupsPartitions)) {
    load->keeps_key = IsMembershipKey;
    load->add_tail = [this](LogTail& tail, const LoadedImage& loaded) {
      return FenceGroupMembers(loaded.values, parts_.clock.Wall(),
                               loaded.damaged || state_->strands_transactions(), &tail);
    };
  } else if (group >= kFirstTopicGroup && state_->strands_transactions()) {
    load->needs_state = true;
    load->add_tail = [this](LogTail& tail, const LoadedImage& loaded) {
      EndTransactions(loaded.state, state_->markers(), &tail);
      return absl::OkStatus();
    };
  }
}

// It comes last, because a directory with a metadata log counts as a member of its cluster.
void ClusterRestore::LoadMetadata() {
  LogLoad load{kMetadataGroup, self_, FindImage(point_, kMetadataGroup), /*copies_entries=*/false};
  const NewMetadata next{parts_.directory.identity(), self_, Index(load.image->cut().last_index()),
                         std::min(WallTime(point_.time_ms()), parts_.clock.Wall())};
  load.add_tail = [this, next](LogTail& tail, const LoadedImage& /*loaded*/) {
    return WriteMetadata(state_->metadata(), topics_, next, &tail);
  };
  load.before_install = [this] { return losses_.Save(kMetadataGroup); };
  jobs_->Add(kMetadataGroup, LogLoader::AsJob(loader_parts(), std::move(load)));
  jobs_->Run([this](absl::Status status) {
    if (status.ok()) status = ReportLosses();
    status.ok() ? Finish(WallTime(point_.time_ms())) : done_(status);
  });
}

LossReport ClusterRestore::LossesOf(GroupId group) {
  if (!options_.accept_loss) return {};
  return [this, group](const std::string& loss) { losses_.Note(group, loss); };
}

// The list includes the logs that an earlier run has loaded.
absl::Status ClusterRestore::ReportLosses() {
  std::vector<GroupId> groups = {kMetadataGroup};
  for (const TopicEntry& topic : topics_)
    for (const PartitionPlacement& placement : topic.partitions) groups.push_back(placement.group);
  VARVE_ASSIGN_OR_RETURN(const std::vector<std::string> losses, losses_.Read(groups));
  for (const std::string& loss : losses) {
    if (options_.accept_loss) {
      options_.accept_loss(loss);
    } else if (loss.ends_with(StrCat("(", kLostBeforePoint, ")"))) {
      if (options_.report_placeholder) options_.report_placeholder(loss);
    } else {
      return MakeError(Reason::CONFIG_FILE_INVALID,
                       "an earlier run of this restore has accepted a loss (", loss,
                       "): set restore.accept_loss=true again, or empty ", parts_.path);
    }
  }
  return absl::OkStatus();
}

void ClusterRestore::Finish(WallTime point_time) {
  const WallTime now = parts_.clock.Wall();
  const RestoreMarker marker{std::nullopt,
                             now - point_time > kOldPointMs ? now + kRestorePauseMs : WallTime{}};
  ApplyPause(marker);
  // The brokers that join learn of the unproven time with the first heartbeat.
  if (loaded()) ResumeClockFromLogs(parts_.directory, parts_.home, point_time, parts_.clock_watch);
  const absl::Status written = WriteRestoreMarker(parts_.files, parts_.path, marker);
  if (!written.ok() || !loaded()) return done_(written);
  const auto serve = [this](const absl::Status& /*put*/) {
    parts_.home.RunAt(serves_from_, lifetime_.Guard([this] { done_(absl::OkStatus()); }));
  };
  if (point_.has_lineage() || options_.own_store == nullptr) return serve({});
  // Metadata below feature level 9 cannot say that the new cluster never had a store. If this Put
  // fails, the backup asks the operator to adopt the store.
  options_.own_store->Put(IdentityKey(parts_.directory.identity().directory),
                          BytesSource(SharedBytes::Copy("varve backup\n")), parts_.home,
                          lifetime_.Guard(serve));
}

void ClusterRestore::ApplyPause(const RestoreMarker& marker) {
  if (marker.paused_until <= parts_.clock.Wall()) return;
  parts_.clock_watch.PauseUntil(
      marker.paused_until,
      StrCat("the cluster was restored from an old point, so the pause lasts until ",
             FormatPointTime(marker.paused_until)));
}

}  // namespace varve::server
