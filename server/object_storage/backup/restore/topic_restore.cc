#include "server/object_storage/backup/restore/topic_restore.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/log/archive_state.h"
#include "server/api/controller_call.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/new_history.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_lineage.h"
#include "server/cluster/topic_settings.h"
#include "server/object_storage/backup/controller_call.h"
#include "server/object_storage/backup/restore/restore_requests.h"
#include "server/object_storage/backup/restore/restored_mirrors.h"
#include "server/object_storage/backup/restore/share_plan.h"

namespace varve::server {
namespace {

constexpr uint64_t kMostLossesOfTopic = 10'000;
constexpr int kMostListedPlaceholders = 100;
constexpr Nanos kOwnStorePatience = 60 * kSecond;

Term ControllerTerm(const ClusterView& view) {
  return view.LeaderOf(kMetadataGroup).value_or(ClusterView::Leader{}).term;
}

// Running clients create a deleted topic again at once, and their new records exist only there.
std::string AdviceForTakenName(const stored::BackupCall& call, const Manifest& point) {
  const std::string& name = call.new_name();
  if (name != call.topic()) return "Choose another name with --as.";
  return StrCat(
      "Restore it under another name with --as. To get its name back, first stop all its clients, "
      "which would create it again, and wait until its transactions have ended. Save its present "
      "records with 'varve consume ",
      name, " -e -o jsonl > new.jsonl'. Then run 'varve topic delete ", name,
      "', repeat this command with '--point ", FormatPointTime(WallTime(point.time_ms())),
      "', and append the saved records with 'varve produce ", name,
      " --records jsonl --file new.jsonl'. That places keys as the Java client does. If the "
      "producers use another partitioner, as librdkafka and sarama do, read "
      "docs/operations/backup.md first.");
}

}  // namespace

TopicRestore::TopicRestore(const BackupParts& parts, CallBroker call_broker,
                           const stored::BackupCall& call)
    : parts_(parts),
      call_(call),
      report_loss_(call.accept_loss()
                       ? LossReport([this](const std::string& loss) { NoteLoss(loss); })
                       : LossReport()),
      source_(parts, SourceOf(call)),
      own_store_(*parts.options.store, parts.home, parts.clock, kOwnStorePatience),
      offsets_(parts, std::move(call_broker)) {}

void TopicRestore::NoteLoss(const std::string& loss) {
  if (++losses_ <= kMostLossesOfTopic) answer_.add_losses(loss);
}

AsyncOr<stored::BackupAnswer> TopicRestore::Run(std::optional<Manifest> point) {
  const absl::Status status = co_await Restore(std::move(point));
  if (losses_ > kMostLossesOfTopic)
    answer_.add_losses(StrCat("and ", losses_ - kMostLossesOfTopic, " more losses"));
  if (status.ok()) co_return std::move(answer_);
  // If the outcome is unknown, the topic may exist and own the logs.
  if (ReasonOf(status) != Reason::OUTCOME_UNKNOWN)
    for (const GroupId group : created_)
      parts_.host.Remove(group, ReplicaEpoch(UINT32_MAX), [](const absl::Status&) {});
  if (ReasonOf(status) == Reason::TOPIC_EXISTS)
    co_return WithAdvice(status, AdviceForTakenName(call_, point_));
  co_return PointSource::Explain(status);
}

AsyncStatus TopicRestore::Restore(std::optional<Manifest> point) {
  const Term controller_term = ControllerTerm(parts_.view);
  VARVE_CO_RETURN_IF_ERROR(source_.Open());
  if (!point) {
    VARVE_CO_ASSIGN_OR_RETURN(point,
                              co_await source_.Find(WallTime(call_.point_ms()), call_.topic()));
  }
  point_ = *std::move(point);
  const auto warn = [this](std::string text) { answer_.add_warnings(std::move(text)); };
  source_.WarnIfForeign(point_, warn);
  source_.store().Watch(NameOf(point_));
  state_.emplace(AsyncStore(source_.store(), parts_.home), point_, report_loss_);
  VARVE_CO_RETURN_IF_ERROR(co_await state_->Read());
  VARVE_CO_RETURN_IF_ERROR(FindTopic());
  VARVE_CO_RETURN_IF_ERROR(co_await ReadOffsets());
  VARVE_CO_ASSIGN_OR_RETURN(const NewGroups groups, co_await ReserveGroups());
  VARVE_CO_ASSIGN_OR_RETURN(const TermReservation terms,
                            co_await ReserveTerms(parts_.home, parts_.clock, WantedTerms()));
  VARVE_CO_RETURN_IF_ERROR(co_await Load(groups, terms.term()));
  co_await SleepUntil(parts_.home, terms.serves_from);
  VARVE_CO_RETURN_IF_ERROR(PauseDeletion());
  RecordEnds();
  VARVE_CO_RETURN_IF_ERROR(co_await CommitOffsets());
  co_return co_await Create(controller_term);
}

absl::Status TopicRestore::FindTopic() {
  VARVE_ASSIGN_OR_RETURN(const std::vector<TopicEntry> topics, state_->Topics(call_.topic()));
  if (topics.empty())
    return WithAdvice(MakeError(Reason::UNKNOWN_TOPIC, "restore point ",
                                FormatPointTime(WallTime(point_.time_ms())), " has no topic \"",
                                call_.topic(), "\""),
                      "Check its name, or name a time at which it existed with --point.");
  topic_ = topics.front();
  topic_.name = call_.new_name();
  uint64_t local_bytes = 0;
  for (const PartitionPlacement& placement : topic_.partitions) {
    const stored::LogImage* image = FindImage(point_, placement.group);
    answer_.set_bytes(answer_.bytes() + (image != nullptr ? HistoryBytes(*image) : 0));
    local_bytes += image != nullptr ? ImageBytes(*image) : 0;
    for (const stored::StalePartition& stale : point_.stale())
      if (GroupId(stale.group_id()) == placement.group) *answer_.add_stale() = stale;
  }
  answer_.add_times_ms(point_.time_ms());
  answer_.add_complete(answer_.stale().empty());
  answer_.set_partitions(topic_.partitions.size());
  VARVE_RETURN_IF_ERROR(ChangeSettings());
  const uint64_t usable = UsableBytes(parts_.free_bytes());
  if (local_bytes <= usable) return absl::OkStatus();
  return WithAdvice(
      MakeErrorText(
          Reason::INVALID_REQUEST,
          MessageOf(LackOfSpace(
              "the topic", local_bytes,
              StrCat("the controller, node ", parts_.directory.identity().node, ","), usable))),
      "Free space on that broker, or enlarge its disk.");
}

absl::Status TopicRestore::ChangeSettings() {
  const stored::TopicRestoreOptions& options = call_.restore();
  ControllerCall change;
  for (int i = 0; i < std::min(options.setting_names_size(), options.setting_values_size()); ++i)
    AddSetting(options.setting_names(i), options.setting_values(i),
               change.mutable_alter_topic()->mutable_set());
  if (!change.has_alter_topic()) return absl::OkStatus();
  const TopicConfig before = topic_.config;
  VARVE_RETURN_IF_ERROR(ApplySettings(change, &topic_.config));
  return CheckTierSettings(before, topic_.config);
}

bool TopicRestore::SetsOffsets() const {
  return call_.restore().has_offsets() ? call_.restore().offsets()
                                       : call_.topic() == call_.new_name();
}

// The groups of another cluster are not this one's, unless the request says so.
AsyncStatus TopicRestore::ReadOffsets() {
  if (!SetsOffsets() || (source_.IsForeign(point_) && !call_.restore().offsets()))
    co_return absl::OkStatus();
  TopicEntry original = topic_;
  original.name = call_.topic();
  const TopicOffsets::Source from{
      {source_.store(), parts_.home}, point_, original, state_->markers(), report_loss_};
  co_return co_await offsets_.Read(from);
}

AsyncOr<TopicRestore::NewGroups> TopicRestore::ReserveGroups() {
  const Future<absl::StatusOr<NewGroups>> groups(parts_.home);
  parts_.host.With(kMetadataGroup, [find = parts_.controller, topic = topic_,
                                    done = groups.Setter()](Partition* metadata) {
    Controller* controller = find();
    if (metadata == nullptr || controller == nullptr) return done(BrokerStopping());
    controller->ReserveGroups(topic,
                              [broker = metadata->self(), done](absl::StatusOr<GroupId> first) {
                                first.ok() ? done(NewGroups{broker, *first}) : done(first.status());
                              });
  });
  co_return co_await groups;
}

TermRequest TopicRestore::WantedTerms() {
  TermRequest request{{{&own_store_, &own_store_}},
                      HighestTermIn(point_),
                      kTermsOfRestoredTopic,
                      parts_.catalogue.generation()};
  if (source_.store().url() != own_store_.url()) request.sites.push_back({&source_.store()});
  return request;
}

// No consumer has a position under a new name. A mirrored topic gets its gap at once, because it
// returns without its mirror, and so is writable.
int64_t TopicRestore::OffsetGap(GroupId first, Term term) const {
  const int64_t asked = call_.restore().offset_gap();
  if (asked == kRandomOffsetGap && call_.topic() != call_.new_name()) return 0;
  return ChooseOffsetGap(asked, parts_.catalogue.generation(),
                         first.value() ^ (term.value() << 32));
}

AsyncStatus TopicRestore::Load(NewGroups groups, Term term) {
  const GroupId first = groups.first;
  const DirectoryId generation = parts_.catalogue.generation();
  const LoaderParts loader{
      source_.store(), NameOf(point_), parts_.directory,        parts_.home, term,
      &own_store_,     generation,     /*defers_archive=*/false};
  const int64_t gap = WithPendingGap(OffsetGap(first, term), topic_, point_);
  PlaceRestoredTopic(groups.broker, parts_.view.brokers().size(), &topic_);
  topic_.id = RestoredTopicId(topic_.id, generation, first);
  bounds_.resize(topic_.partitions.size());
  PartitionJobs jobs(parts_.home, PartitionNames(point_));
  for (size_t i = 0; i < topic_.partitions.size(); ++i) {
    PartitionPlacement& placement = topic_.partitions[i];
    const GroupId source = std::exchange(placement.group, first + i);
    placement.recovery_term = term;
    LogLoad load{placement.group, placement.founders.front(), FindImage(point_, source)};
    if (load.image == nullptr) load = LoadOfGapAlone(load.group, load.replica, gap);
    load.offset_gap = gap;
    PlanLoad(i, source, &load);
    created_.push_back(placement.group);
    jobs.Add(source, LogLoader::AsJob(loader, std::move(load)));
  }
  co_return co_await jobs.Run();
}

void TopicRestore::PlanLoad(size_t partition, GroupId source, LogLoad* load) {
  const std::string name = StrCat(call_.topic(), "/", partition);
  load->report_loss = AboutPartition(report_loss_, name);
  load->report_placeholder = load->report_loss;
  if (!load->report_placeholder)
    load->report_placeholder = [this, source, name](const std::string& loss) {
      answer_.set_complete(0, false);
      if (answer_.stale_size() >= kMostListedPlaceholders) return;
      stored::StalePartition& stale = *answer_.add_stale();
      stale.set_group_id(source.value());
      stale.set_name(name);
      stale.set_cause(loss);
    };
  load->needs_state = true;
  load->add_tail = [this, partition, gap = load->offset_gap,
                    start = Offset(load->image->cut().start_offset())](LogTail& tail,
                                                                       const LoadedImage& loaded) {
    const std::optional<ArchiveState> archive = FindArchive(loaded.state);
    bounds_[partition] = {archive ? archive->list.start : start, tail.end().next_offset, gap};
    if (bounds_[partition].start < bounds_[partition].end)
      newest_append_ = std::max(newest_append_, tail.end().append_time);
    EndTransactions(loaded.state, state_->markers(), &tail);
    // The topic has a new id, so its producers begin again.
    tail.Add(EntryKind::kMeta, EncodeMeta(ProducerExpiry{tail.end().append_time + 1}));
    return absl::OkStatus();
  };
}

// Below feature level 13 the metadata cannot record the pause.
absl::Status TopicRestore::PauseDeletion() {
  const WallTime now = parts_.host.clock_watch().BestWall();
  const bool pauses = parts_.catalogue.feature_level() >= kFeatureLevel13;
  topic_.restored = pauses ? now : WallTime{};
  const int64_t retention = EffectiveSetting("retention.ms", topic_.config);
  if (PolicyIn(topic_.config) == CleanupPolicy::kCompact || retention == kUnlimited ||
      newest_append_ == WallTime{})
    return absl::OkStatus();
  if (pauses)
    answer_.add_warnings(
        StrCat("deletion by age is paused for the topic for a day of running, at least until ",
               FormatClockReading(now + ClockWatch::kPauseMs),
               "; raise its retention.ms before then to keep the old records"));
  if (pauses || now - newest_append_ <= retention) return absl::OkStatus();
  return WithAdvice(
      MakeError(Reason::INVALID_REQUEST,
                "the topic's retention.ms would delete all restored records at once, because "
                "deletion by age cannot pause for a topic below feature level 13"),
      "Repeat the command with --set retention.ms=unlimited.");
}

void TopicRestore::RecordEnds() {
  const int64_t gap = bounds_.empty() ? 0 : bounds_.front().gap;
  std::map<PartitionId, Offset> ends;
  for (uint32_t i = 0; i < bounds_.size(); ++i) {
    ends[PartitionId(i)] = bounds_[i].end;
    topic_.RecordGap(i, bounds_[i].end, gap);
  }
  constexpr size_t kMostListedEnds = 4;
  answer_.add_warnings(DescribeEnds(topic_.name, ends, gap, kMostListedEnds));
  if (gap > 0 || call_.topic() == call_.new_name())
    answer_.add_warnings(DescribeRisk(gap, "--offset-gap random"));
}

AsyncStatus TopicRestore::CommitOffsets() {
  if (!SetsOffsets()) co_return absl::OkStatus();
  VARVE_CO_RETURN_IF_ERROR(co_await offsets_.Commit(topic_, bounds_));
  answer_.set_groups(offsets_.groups());
  for (const std::string& warning : offsets_.skipped()) answer_.add_warnings(warning);
  co_return absl::OkStatus();
}

AsyncStatus TopicRestore::Create(Term controller_term) {
  // Another controller's collector may have taken the copied segments for those of a deleted topic.
  if (TierSettingsOf(topic_.config).enabled && ControllerTerm(parts_.view) != controller_term)
    co_return WithAdvice(MakeError(Reason::NOT_LEADER, "the controller changed during the restore"),
                         "Repeat the command.");
  const auto adopt = [topic = topic_](Controller& controller, auto done) {
    controller.AdoptTopic(topic, done);
  };
  co_return (co_await CallController<absl::StatusOr<TopicRef>>(parts_, adopt)).status();
}

}  // namespace varve::server
