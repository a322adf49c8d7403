#include "server/object_storage/backup/backup_round.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/entity_key.h"
#include "server/object_storage/backup/cut_taker.h"
#include "server/object_storage/backup/lineage.h"
#include "server/object_storage/backup/pack_writer.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

constexpr Nanos kReleaseTimeout = 5 * kSecond;
constexpr Nanos kMetadataPoll = 2 * kMillisecond;
constexpr Nanos kMetadataPatience = 2 * kSecond;
// The store's own retries end well within this time.
constexpr Nanos kUploadGrace = 300 * kSecond;
constexpr Nanos kLivenessPoll = kSecond;
// A request to another broker has at most 1 MiB.
constexpr int kTasksPerCall = 4000;
// Such a log is cheap enough to upload several times within the retention.
constexpr uint64_t kSmallQueueLogBytes = uint64_t{256} << 20;

// Whether the image has outlived the point that began it, and may hold values that compaction has
// removed since. Uploading it anew bounds how long such a value stays in new points.
bool OutlivesCompaction(const stored::LogImage& image, const stored::LedCut& led,
                        RoundId oldest_point) {
  if (image.extents().empty()) return false;
  const auto round_of = [](const stored::LogExtent& extent) {
    if (extent.has_uploaded_in()) return RoundOf(extent.uploaded_in());
    return RoundId{extent.slice().term(), extent.slice().round()};
  };
  const RoundId begun = round_of(image.extents(0));
  if (begun >= oldest_point) return false;
  return led.consistent_from() > image.consistent_from() ||
         std::ranges::any_of(image.extents(), [&](const stored::LogExtent& extent) {
           return round_of(extent) != begun && extent.first_index() <= image.consistent_from();
         });
}

// Where the metadata log ended, if this broker led it in the round's term.
std::optional<Index> MetadataCut(const stored::NotedCuts& noted, RoundId round) {
  for (const stored::LedCut& led : noted.led())
    if (GroupId(led.cut().group_id()) == kMetadataGroup && led.term() == round.term)
      return Index(led.cut().last_index());
  return std::nullopt;
}

}  // namespace

std::vector<BrokerCall> CallBrokers(const CallBroker& send, const std::vector<NodeId>& nodes,
                                    const stored::BackupCall& call, Nanos timeout) {
  std::vector<BrokerCall> calls;
  calls.reserve(nodes.size());
  for (const NodeId node : nodes) calls.push_back({node, send(node, call, timeout)});
  return calls;
}

BackupRound::BackupRound(const BackupParts& parts, CallBroker call, RoundOptions options,
                         LogImages& images)
    : parts_(parts), call_(std::move(call)), options_(options), images_(images) {}

stored::BackupCall BackupRound::NewCall(stored::BackupCall::Kind kind, Nanos limit) const {
  stored::BackupCall call;
  call.set_kind(kind);
  call.set_term(options_.id.term);
  call.set_round(options_.id.number);
  call.set_limit_ns(limit);
  call.set_generation(StoredId(parts_.catalogue.generation()));
  return call;
}

AsyncOr<RoundResult> BackupRound::Run() {
  result_.time = parts_.clock.Wall();
  metadata_ = parts_.catalogue.TakeSnapshot();
  VARVE_CO_RETURN_IF_ERROR(co_await TakeCut());
  VARVE_CO_RETURN_IF_ERROR(co_await AwaitMetadata());
  VARVE_CO_RETURN_IF_ERROR(PlanUploads());
  if (!tasks_.empty() && (result_.gaps.empty() || options_.accepts_gaps)) {
    const Future<absl::Status> ended(parts_.home);
    AsyncScope race;
    race.Start(UploadAll(), ended.Setter());
    race.Start(WatchUploaders(), ended.Setter());
    VARVE_CO_RETURN_IF_ERROR(co_await ended);
  }
  co_return std::move(result_);
}

// The instant of the cut is that of the last answer, when all brokers hold their proposals.
AsyncStatus BackupRound::TakeCut() {
  const NodeId self = parts_.directory.identity().node;
  std::vector<NodeId> nodes = {self};
  for (const BrokerInfo& broker : parts_.view.brokers())
    if (broker.node != self && parts_.view.IsLive(broker.node)) nodes.push_back(broker.node);
  const std::vector<BrokerCall> holds = CallBrokers(
      call_, nodes, NewCall(stored::BackupCall::KIND_HOLD, options_.hold), options_.hold / 2);
  std::vector<NodeId> holding;
  for (const BrokerCall& hold : holds) {
    const absl::StatusOr<stored::BackupAnswer> answer = co_await hold.answer;
    if (answer.ok()) holding.push_back(hold.node);
    if (!answer.ok()) absent_ = StrCat("node ", hold.node, ": ", MessageOf(answer.status()));
  }
  if (holding.empty()) co_return MakeErrorText(Reason::UNAVAILABLE, absent_);
  const std::vector<BrokerCall> releases =
      CallBrokers(call_, holding, NewCall(stored::BackupCall::KIND_RELEASE, 0), kReleaseTimeout);
  for (const BrokerCall& release : releases) {
    absl::StatusOr<stored::BackupAnswer> answer = co_await release.answer;
    if (answer.ok()) noted_[release.node] = std::move(*answer->mutable_cuts());
    if (!answer.ok()) absent_ = StrCat("node ", release.node, ": ", MessageOf(answer.status()));
  }
  co_return absl::OkStatus();
}

// The point must cover exactly the partitions that exist at the cut of the metadata log.
AsyncStatus BackupRound::AwaitMetadata() {
  const MonoTime until = parts_.clock.Now() + kMetadataPatience;
  const std::optional<Index> cut =
      MetadataCut(noted_[parts_.directory.identity().node], options_.id);
  if (!cut)
    co_return MakeError(Reason::LEADER_UNKNOWN, "the metadata has no share in the cut",
                        absent_.empty() ? "" : ": ", absent_);
  for (;;) {
    if (!metadata_ || metadata_->revision != *cut) metadata_ = parts_.catalogue.TakeSnapshot();
    if (metadata_ && metadata_->revision == *cut) co_return absl::OkStatus();
    if (parts_.clock.Now() >= until || (metadata_ && metadata_->revision > *cut))
      co_return MakeError(Reason::LEADER_UNKNOWN, "the metadata changed during the cut");
    co_await parts_.Sleep(kMetadataPoll);
  }
}

absl::Status BackupRound::PlanUploads() {
  const std::map<GroupId, ConfirmedCut> cuts = ConfirmCuts(noted_);
  if (!cuts.contains(kMetadataGroup))
    return MakeError(Reason::LEADER_UNKNOWN, "no majority confirms the controller",
                     absent_.empty() ? "" : ": ", absent_);
  if (metadata_) result_.topics = std::move(metadata_->topics);
  std::vector<GroupId> groups = {kMetadataGroup};
  for (const TopicRef& topic : result_.topics)
    for (const PartitionPlacement& placement : topic->partitions) groups.push_back(placement.group);
  for (const GroupId group : groups) {
    const auto cut = cuts.find(group);
    if (cut == cuts.end()) {
      result_.gaps[group] =
          absent_.empty() ? "it had no leader" : StrCat("no leader answered (", absent_, ")");
      continue;
    }
    if (cut->second.led.has_archive()) result_.archiving.insert(cut->second.leader);
    const auto image = images_.find(group);
    const bool small = IsLogOfQueues(group) && cut->second.led.log_bytes() <= kSmallQueueLogBytes;
    const bool anew = image == images_.end() ||
                      OutlivesCompaction(image->second, cut->second.led,
                                         small ? options_.recent_point : options_.oldest_point);
    if (auto task = PlanUploadTask(cut->second.led, anew ? nullptr : &image->second))
      tasks_[cut->second.leader].push_back(*std::move(task));
  }
  return absl::OkStatus();
}

AsyncStatus BackupRound::UploadAll() {
  const MonoTime until = parts_.clock.Now() + parts_.options.upload_time;
  std::vector<AsyncStatus> uploads;
  uploads.reserve(tasks_.size());
  for (const auto& of_node : tasks_) uploads.push_back(Upload(of_node.first, until));
  absl::Status status;
  for (const AsyncStatus& upload : uploads) status.Update(co_await upload);
  co_return status;
}

AsyncStatus BackupRound::Upload(NodeId node, MonoTime until) {
  std::deque<stored::UploadTask>& tasks = tasks_[node];
  absl::Status status;
  for (uint32_t first_pack = 0; !tasks.empty();) {
    const Nanos left = std::max<Nanos>(until - parts_.clock.Now(), 0);
    stored::BackupCall call = NewCall(stored::BackupCall::KIND_UPLOAD, left);
    call.set_first_pack(first_pack);
    for (; !tasks.empty() && call.tasks_size() < kTasksPerCall; tasks.pop_front())
      *call.add_tasks() = std::move(tasks.front());
    const auto answer = co_await call_(node, call, left + kUploadGrace);
    if (!answer.ok()) {
      status = AddContext(answer.status(), StrCat("node ", node));
      break;
    }
    for (const stored::UploadResult& result : answer->results()) {
      const GroupId group(result.group_id());
      if (result.has_image()) ApplyUpload(result, &images_[group]);
      if (result.outcome() == stored::UploadResult::OUTCOME_FAILED) {
        result_.gaps[group] = StrCat("on node ", node, ", ", result.cause());
      } else if (result.outcome() != stored::UploadResult::OUTCOME_COMPLETE) {
        result_.behind = true;
      }
    }
    first_pack = answer->next_pack();
  }
  tasks_.erase(node);
  co_return status;
}

// A call to a machine that has vanished would end only with its long timeout.
AsyncStatus BackupRound::WatchUploaders() {
  for (;;) {
    for (const auto& of_node : tasks_)
      if (const NodeId node = of_node.first;
          node != parts_.directory.identity().node && !parts_.view.IsLive(node))
        co_return MakeError(Reason::UNAVAILABLE, "node ", node, " was lost during its upload");
    co_await parts_.Sleep(kLivenessPoll);
  }
}

}  // namespace varve::server
