#include "server/service/topic_previews.h"

#include <algorithm>
#include <memory>
#include <numeric>
#include <utility>

#include "common/env/await.h"
#include "server/api/admin_methods.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/replaced_topic.h"
#include "server/cluster/topic_settings.h"
#include "server/service/admin_handlers.h"
#include "server/service/topic_loss.h"
#include "server/service/visibility.h"

namespace varve::server {
namespace {

// One request. It is confined to the executor of requests, and lives until it is answered.
class TopicPreview {
 public:
  using Request = v1::PreviewTopicChangeRequest;
  using Answer = v1::PreviewTopicChangeReply;

  TopicPreview(const TopicPreviewParts& parts, RequestContext context, Request request,
               const PendingRef<Answer>& pending)
      : parts_(parts),
        context_(std::move(context)),
        request_(std::move(request)),
        pending_(pending) {
    context_.forward = true;
  }

  static AdminRequest Describe(const Request& request);
  void Start() {
    scope_.Start(Compute(), [pending = pending_](absl::StatusOr<Answer> answer) {
      if (const auto waiting = pending.lock()) waiting->Answer(std::move(answer));
    });
  }

 private:
  using Risks = std::vector<TopicRisk>;
  static constexpr Nanos kLeaderPatience = 3 * kSecond;  // outlasts an election
  static constexpr Nanos kRetryPause = 100 * kMillisecond;
  static constexpr int kMostListed = 1000;

  AsyncOr<Answer> Compute();
  AsyncOr<Risks> FindRisks();
  AsyncOr<Risks> RisksOfSettings(const v1::AlterTopicRequest& change);
  AsyncOr<Risks> RisksOfDefaults(const v1::AlterTopicDefaultsRequest& change);
  AsyncOr<Risks> RisksOfPartitions(const v1::AddPartitionsRequest& change);
  [[nodiscard]] absl::StatusOr<Risks> RisksOfDeletion(const v1::DeleteTopicRequest& change) const;
  [[nodiscard]] absl::StatusOr<Risks> RisksOfTrim(const Request::Trim& trim) const;
  [[nodiscard]] absl::StatusOr<TopicRef> FindTopic(const std::string& name,
                                                   std::string_view id) const;
  Async<std::vector<LookUpResult>> AskLeaders(const std::vector<LookUpItem>& items);

  // An answer may come when the broker is gone. The request has been answered by then.
  template <class T>
  [[nodiscard]] auto WhileWaiting(const Future<T>& future) const {
    return [pending = pending_, set = future.Setter()](T result) {
      if (const auto waiting = pending.lock(); waiting && !waiting->answered())
        set(std::move(result));
    };
  }
  // Has the controller check the change.
  template <class Change>
  AsyncOr<TopicRef> Validate(Change change) {
    change.set_validate_only(true);
    change.clear_id();  // FindTopic checks it.
    const Future<absl::StatusOr<TopicRef>> checked(parts_.host.requests());
    parts_.service.CallController(context_, CallWith(change), WhileWaiting(checked));
    co_return co_await checked;
  }

  const TopicPreviewParts parts_;
  RequestContext context_;
  const Request request_;
  const std::weak_ptr<PendingReply<Answer>> pending_;
  AsyncScope scope_;
};

AdminRequest TopicPreview::Describe(const Request& request) {
  RequestScope scope{.bytes = request.SpaceUsedLong()};
  const auto as = [&scope](Rpc change, std::string_view topic) {
    scope.AddTopic(topic).rights = &RowOf(change).rights;
  };
  if (request.has_alter_topic()) as(Rpc::kAlterTopic, request.alter_topic().name());
  if (request.has_alter_defaults()) as(Rpc::kAlterTopicDefaults, "");
  if (request.has_add_partitions()) as(Rpc::kAddPartitions, request.add_partitions().name());
  if (request.has_delete_topic()) as(Rpc::kDeleteTopic, request.delete_topic().name());
  if (request.has_trim()) as(Rpc::kDeleteRecords, request.trim().name());
  return {request, std::move(scope)};
}

AsyncOr<TopicPreview::Answer> TopicPreview::Compute() {
  const absl::StatusOr<Risks> risks = co_await FindRisks();
  if (!risks.ok()) co_return risks.status();
  size_t count = 0;
  for (const TopicRisk& risk : *risks) count += risk.question_count();
  if (const auto waiting = pending_.lock()) {
    const absl::Status room =
        waiting->ReserveReply(2 * count * (sizeof(LookUpItem) + sizeof(LookUpResult)));
    if (!room.ok()) co_return room;
  }
  const WallTime now = parts_.host.clock_watch().BestWall();
  std::vector<LookUpItem> items;
  for (const TopicRisk& risk : *risks)
    std::ranges::copy(risk.Questions(now), std::back_inserter(items));
  const std::vector<LookUpResult> results = co_await AskLeaders(items);

  Answer answer;
  const bool of_one_topic = !request_.has_alter_defaults();
  if (of_one_topic) answer.set_topic_id(std::string(risks->front().topic->id.view()));
  if (request_.has_trim()) risks->front().AddTrims(results, &answer);
  const Visibility visible(parts_.gate, context_);
  std::span<const LookUpResult> rest = results;
  for (const TopicRisk& risk : *risks) {
    std::optional<v1::TopicLoss> loss = risk.CountLoss(rest.first(risk.question_count()));
    rest = rest.subspan(risk.question_count());
    if (!loss) continue;
    answer.set_losses_total(answer.losses_total() + 1);
    if (answer.losses_size() < kMostListed && (of_one_topic || visible.Topic(loss->topic())))
      *answer.add_losses() = *std::move(loss);
  }
  co_return answer;
}

// Every change but that of the defaults has exactly one risk, which may be of no partition.
AsyncOr<TopicPreview::Risks> TopicPreview::FindRisks() {
  if (request_.has_alter_topic()) co_return co_await RisksOfSettings(request_.alter_topic());
  if (request_.has_alter_defaults()) co_return co_await RisksOfDefaults(request_.alter_defaults());
  if (request_.has_add_partitions())
    co_return co_await RisksOfPartitions(request_.add_partitions());
  if (request_.has_delete_topic()) co_return RisksOfDeletion(request_.delete_topic());
  if (request_.has_trim()) co_return RisksOfTrim(request_.trim());
  co_return MakeError(Reason::INVALID_REQUEST, "the request names no change");
}

absl::StatusOr<TopicRef> TopicPreview::FindTopic(const std::string& name,
                                                 std::string_view id) const {
  VARVE_RETURN_IF_ERROR(CheckNotInternal(name));
  TopicRef topic = parts_.catalogue.Find(name);
  if (!topic) return UnknownTopic(name);
  if (!id.empty() && id != topic->id.view()) return ReplacedTopicError(name);
  return topic;
}

// When the controller has answered, this broker's catalogue has caught up with it.
AsyncOr<TopicPreview::Risks> TopicPreview::RisksOfSettings(const v1::AlterTopicRequest& change) {
  const auto after = co_await Validate(change);
  if (!after.ok()) co_return after.status();
  const auto topic =
      FindTopic(change.name(), change.id().empty() ? (*after)->id.view() : change.id());
  if (!topic.ok()) co_return topic.status();
  std::vector<Shortening> shortenings = ShorteningsOf((*topic)->config, (*after)->config);
  if (shortenings.empty()) co_return Risks{{*topic, {}, {}}};
  co_return Risks{RiskOf(*topic, std::move(shortenings))};
}

AsyncOr<TopicPreview::Risks> TopicPreview::RisksOfDefaults(
    const v1::AlterTopicDefaultsRequest& change) {
  v1::AlterTopicDefaultsRequest request = change;
  request.set_validate_only(true);
  const Future<absl::StatusOr<v1::AlterTopicDefaultsReply>> answer(parts_.host.requests());
  parts_.service.CallAdmin(context_, request,
                           Reply<v1::AlterTopicDefaultsReply>(WhileWaiting(answer)));
  const auto checked = co_await answer;
  if (!checked.ok()) co_return checked.status();
  const auto defaults = ChangedDefaults(parts_.catalogue.topic_defaults(), change);
  if (!defaults.ok()) co_return defaults.status();
  Risks risks;
  for (const TopicRef& topic : parts_.catalogue.List("", SIZE_MAX)) {
    if (IsInternalTopic(topic->name)) continue;
    auto shortenings = ShorteningsOf(topic->config, WithDefaults(topic->config, *defaults));
    if (!shortenings.empty()) risks.push_back(RiskOf(topic, std::move(shortenings)));
  }
  co_return risks;
}

AsyncOr<TopicPreview::Risks> TopicPreview::RisksOfPartitions(
    const v1::AddPartitionsRequest& change) {
  const auto after = co_await Validate(change);
  if (!after.ok()) co_return after.status();
  const auto topic =
      FindTopic(change.name(), change.id().empty() ? (*after)->id.view() : change.id());
  if (!topic.ok()) co_return topic.status();
  if (!IsCompacted((*topic)->config)) co_return Risks{{*topic, {}, {}}};
  const Shortening keys{.text =
                            "track of the keys that map to another partition, where their updates "
                            "and tombstones never replace the old values"};
  co_return Risks{RiskOf(*topic, {keys})};
}

absl::StatusOr<TopicPreview::Risks> TopicPreview::RisksOfDeletion(
    const v1::DeleteTopicRequest& change) const {
  VARVE_ASSIGN_OR_RETURN(const TopicRef topic, FindTopic(change.name(), change.id()));
  TopicRisk risk =
      RiskOf(topic, {{.text = "its settings, the groups' offsets in it, and all data"}});
  risk.deletes_topic = true;
  return Risks{std::move(risk)};
}

absl::StatusOr<TopicPreview::Risks> TopicPreview::RisksOfTrim(const Request::Trim& trim) const {
  if (trim.has_partition() == trim.all_partitions() || trim.has_offset() == trim.high_watermark())
    return MakeError(Reason::INVALID_REQUEST,
                     "a trim must name either a partition or all_partitions, and either an offset "
                     "or high_watermark");
  if (trim.offset() < 0)
    return MakeError(Reason::OFFSET_OUT_OF_RANGE, "the offset ", trim.offset(), " is below 0");
  VARVE_ASSIGN_OR_RETURN(const TopicRef topic, FindTopic(trim.name(), ""));
  if (topic->mirrored) return MirroredTopicError(*topic);
  const std::string text = StrCat(
      trim.has_offset() ? StrCat("the records below offset ", trim.offset()) : "all records",
      trim.has_partition() ? StrCat(" of partition ", trim.partition()) : " of every partition");
  TopicRisk risk = RiskOf(topic, {{.text = text}});
  if (trim.has_offset()) risk.before = Offset(trim.offset());
  if (trim.has_partition()) {
    risk.partitions = {PartitionId(trim.partition())};
    VARVE_RETURN_IF_ERROR(CheckPartition(*topic, risk.partitions.front()));
  }
  return Risks{std::move(risk)};
}

// Asks again about the items that fail, and leaves half of the request's time for the answer.
Async<std::vector<LookUpResult>> TopicPreview::AskLeaders(const std::vector<LookUpItem>& items) {
  const MonoTime began = parts_.clock.Now();
  const MonoTime until = began + std::min(kLeaderPatience, (context_.deadline - began) / 2);
  std::vector<LookUpResult> results(items.size());
  std::vector<size_t> open(items.size());
  std::iota(open.begin(), open.end(), size_t{0});
  while (!open.empty()) {
    std::vector<LookUpItem> asked;
    asked.reserve(open.size());
    for (const size_t i : open) asked.push_back(items[i]);
    const Future<std::vector<LookUpResult>> found(parts_.host.requests());
    parts_.lookup.Find(asked, std::max(kRetryPause, until - parts_.clock.Now()),
                       WhileWaiting(found));
    std::vector<LookUpResult> answers = co_await found;
    for (size_t k = 0; k < open.size(); ++k) results[open[k]] = std::move(answers[k]);
    std::erase_if(open, [&results](size_t i) { return results[i].status.ok(); });
    const MonoTime next = parts_.clock.Now() + kRetryPause;
    if (open.empty() || next >= until) break;
    co_await SleepUntil(parts_.host.requests(), next);
    if (parts_.gate.closed()) break;  // A broker that stops must post nothing more to its shards.
  }
  co_return results;
}

}  // namespace

void AddTopicPreviews(const TopicPreviewParts& parts) {
  using Request = TopicPreview::Request;
  using Answer = TopicPreview::Answer;
  const auto serve = [parts](const RequestContext& context, const Request& request,
                             Reply<Answer> reply) {
    Executor& home = parts.host.requests();
    const auto pending = Admission{parts.gate, parts.metrics, parts.clock, home}.Admit(
        context, Rpc::kPreviewTopicChange, TopicPreview::Describe(request), std::move(reply));
    if (!pending) return;
    auto preview = std::make_shared<TopicPreview>(parts, context, request, pending);
    home.Post([preview] { preview->Start(); });
    // The request owns its preview, which must be destroyed at home.
    pending->WhenAnswered(
        [&home, owned = std::move(preview)]() mutable { home.Post([last = std::move(owned)] {}); });
  };
  parts.service.admin().Add<Request, Answer>(Rpc::kPreviewTopicChange, serve);
}

}  // namespace varve::server
