#include "server/object_storage/backup/backup_round.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/entity_key.h"
#include "server/object_storage/backup/cut_taker.h"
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

// Whether the image has outlived the point that began it, and may hold values that compaction has
// removed since. Uploading it anew bounds how long such a value stays in new points.
bool OutlivesCompaction(const stored::LogImage& image, const stored::LedCut& led,
                        RoundId oldest_point) {
  if (image.extents().empty()) return false;
  const auto round_of = [](const stored::LogExtent& extent) {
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

BackupRound::BackupRound(const BackupParts& parts, CallBroker call, RoundOptions options,
                         LogImages& images)
    : parts_(parts),
      call_(std::move(call)),
      options_(options),
      images_(images),
      timer_(parts.home, parts.clock) {}

stored::BackupCall BackupRound::NewCall(stored::BackupCall::Kind kind, Nanos limit) const {
  stored::BackupCall call;
  call.set_kind(kind);
  call.set_term(options_.id.term);
  call.set_round(options_.id.number);
  call.set_limit_ns(limit);
  call.set_generation(StoredId(parts_.catalogue.generation()));
  return call;
}

// The instant of the cut is that of the last answer, when all brokers hold their proposals.
void BackupRound::Run(Reply<RoundResult> reply) {
  reply_ = std::move(reply);
  result_.time = parts_.clock.Wall();
  metadata_ = parts_.catalogue.TakeSnapshot();
  const NodeId self = parts_.directory.identity().node;
  std::vector<NodeId> nodes = {self};
  for (const BrokerInfo& broker : parts_.view.brokers())
    if (broker.node != self && parts_.view.IsLive(broker.node)) nodes.push_back(broker.node);
  awaited_ = nodes.size();
  const stored::BackupCall call = NewCall(stored::BackupCall::KIND_HOLD, options_.hold);
  for (const NodeId node : nodes) {
    call_(node, call, options_.hold / 2,
          lifetime_.Guard([this, node](const absl::StatusOr<stored::BackupAnswer>& answer) {
            if (answer.ok()) holding_.push_back(node);
            if (!answer.ok()) absent_ = StrCat("node ", node, ": ", MessageOf(answer.status()));
            if (--awaited_ == 0) Release();
          }));
  }
}

void BackupRound::Release() {
  if (holding_.empty()) return Finish(MakeErrorText(Reason::UNAVAILABLE, absent_));
  awaited_ = holding_.size();
  const stored::BackupCall call = NewCall(stored::BackupCall::KIND_RELEASE, 0);
  for (const NodeId node : holding_) {
    call_(node, call, kReleaseTimeout,
          lifetime_.Guard([this, node](absl::StatusOr<stored::BackupAnswer> answer) {
            if (answer.ok()) noted_[node] = std::move(*answer->mutable_cuts());
            if (!answer.ok()) absent_ = StrCat("node ", node, ": ", MessageOf(answer.status()));
            if (--awaited_ == 0) AwaitMetadata(parts_.clock.Now() + kMetadataPatience);
          }));
  }
}

// The point must cover exactly the partitions that exist at the cut of the metadata log.
void BackupRound::AwaitMetadata(MonoTime until) {
  const std::optional<Index> cut =
      MetadataCut(noted_[parts_.directory.identity().node], options_.id);
  if (!cut)
    return Finish(MakeError(Reason::LEADER_UNKNOWN, "the metadata has no share in the cut",
                            absent_.empty() ? "" : ": ", absent_));
  if (!metadata_ || metadata_->revision != *cut) metadata_ = parts_.catalogue.TakeSnapshot();
  if (metadata_ && metadata_->revision == *cut) return PlanUploads();
  if (parts_.clock.Now() >= until || (metadata_ && metadata_->revision > *cut))
    return Finish(MakeError(Reason::LEADER_UNKNOWN, "the metadata changed during the cut"));
  timer_.Arm(kMetadataPoll, [this, until] { AwaitMetadata(until); });
}

void BackupRound::PlanUploads() {
  const std::map<GroupId, ConfirmedCut> cuts = ConfirmCuts(noted_);
  if (!cuts.contains(kMetadataGroup))
    return Finish(MakeError(Reason::LEADER_UNKNOWN, "no majority confirms the controller",
                            absent_.empty() ? "" : ": ", absent_));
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
    const bool anew = image == images_.end() ||
                      OutlivesCompaction(image->second, cut->second.led, options_.oldest_point);
    if (auto task = PlanUploadTask(cut->second.led, anew ? nullptr : &image->second))
      tasks_[cut->second.leader].push_back(*std::move(task));
  }
  if (tasks_.empty() || (!result_.gaps.empty() && !options_.accepts_gaps)) return Finish({});
  uploads_end_ = parts_.clock.Now() + parts_.options.upload_time;
  for (const auto& [node, tasks] : tasks_) Upload(node, 0);
  WatchUploaders();
}

// A call to a machine that has vanished would end only with its long timeout.
void BackupRound::WatchUploaders() {
  for (const auto& [node, tasks] : tasks_)
    if (node != parts_.directory.identity().node && !parts_.view.IsLive(node))
      return Finish(MakeError(Reason::UNAVAILABLE, "node ", node, " was lost during its upload"));
  timer_.Arm(kLivenessPoll, [this] { WatchUploaders(); });
}

void BackupRound::Upload(NodeId node, uint32_t first_pack) {
  const Nanos left = std::max<Nanos>(uploads_end_ - parts_.clock.Now(), 0);
  stored::BackupCall call = NewCall(stored::BackupCall::KIND_UPLOAD, left);
  call.set_first_pack(first_pack);
  for (auto& tasks = tasks_[node]; !tasks.empty() && call.tasks_size() < kTasksPerCall;
       tasks.pop_front())
    *call.add_tasks() = std::move(tasks.front());
  call_(node, call, left + kUploadGrace,
        lifetime_.Guard([this, node](const absl::StatusOr<stored::BackupAnswer>& answer) {
          OnUploaded(node, answer);
        }));
}

void BackupRound::OnUploaded(NodeId node, const absl::StatusOr<stored::BackupAnswer>& answer) {
  if (answer.ok()) {
    for (const stored::UploadResult& result : answer->results()) {
      const GroupId group(result.group_id());
      if (result.has_image()) ApplyUpload(result, &images_[group]);
      if (result.outcome() == stored::UploadResult::OUTCOME_FAILED) {
        result_.gaps[group] = StrCat("on node ", node, ", ", result.cause());
      } else if (result.outcome() != stored::UploadResult::OUTCOME_COMPLETE) {
        result_.behind = true;
      }
    }
    if (!tasks_[node].empty()) return Upload(node, answer->next_pack());
  } else {
    upload_status_.Update(AddContext(answer.status(), StrCat("node ", node)));
  }
  tasks_.erase(node);
  if (tasks_.empty()) Finish(upload_status_);
}

void BackupRound::Finish(const absl::Status& status) {
  timer_.Cancel();
  lifetime_.Renew();
  using Answer = absl::StatusOr<RoundResult>;
  std::exchange(reply_, nullptr)(status.ok() ? Answer(std::move(result_)) : Answer(status));
}

}  // namespace varve::server
