#include "server/listeners/kafka/mirror/supervisor.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "server/cluster/new_history.h"
#include "server/listeners/kafka/mirror/acl_sync.h"
#include "server/listeners/kafka/mirror/copier.h"
#include "server/listeners/kafka/mirror/source_coordinators.h"
#include "server/listeners/kafka/mirror/source_watch.h"
#include "server/listeners/kafka/mirror/topic_sync.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kOffsetInterval = 2 * kSecond;
constexpr Nanos kTopicInterval = 4 * kSecond;
// Each refused name is an entry in the source's audit log.
constexpr Nanos kHiddenNamesInterval = 60 * kSecond;
constexpr Nanos kFindingPatience = 5 * kSecond;
// The source must take no record for this long before a promotion.
constexpr Nanos kStandstill = kSecond;
// A partition with a slow producer must stand still for twice its interval, up to this.
constexpr Nanos kLongestStandstill = 30 * kSecond;
constexpr int kMaxWaitingReasons = 20;
constexpr int kMaxPromotionWarnings = 1'000;

std::set<std::string> NamesOf(const std::vector<TopicRef>& topics) {
  std::set<std::string> names;
  for (const TopicRef& topic : topics) names.insert(topic->name);
  return names;
}

Problem SourceProblem(const absl::Status& status) {
  return {ReasonOf(status) == Reason::MIRROR_REFUSED ? kSourceRecreated : kSourceUnavailable,
          std::string(MessageOf(status))};
}

std::map<PartitionName, int64_t> EndsIn(const pb::Mirror& status) {
  std::map<PartitionName, int64_t> ends;
  for (const pb::MirrorPartition& partition : status.partitions())
    ends[{partition.topic(), partition.partition()}] = partition.end_offset();
  return ends;
}

// A reason to wait that is no fault.
Problem Waiting(const PartitionName& name, std::string_view what) {
  return {{}, StrCat(name.first, "/", name.second, " ", what)};
}

void AddUnfinishedPartitions(const SourceOffsets& before, const SourceOffsets& after,
                             const pb::Mirror& status, Problems* problems) {
  std::map<PartitionName, const pb::MirrorPartition*> copies;
  for (const pb::MirrorPartition& partition : status.partitions())
    copies[{partition.topic(), partition.partition()}] = &partition;
  for (const auto& [name, end] : after.offsets) {
    const auto earlier = before.offsets.find(name);
    const pb::MirrorPartition* copy = copies[name];
    if (earlier == before.offsets.end() || earlier->second != end) {
      problems->push_back(Waiting(name, "still receives records at the source"));
    } else if (copy == nullptr || !copy->checked()) {
      problems->push_back(Waiting(name, "is not being copied at the moment"));
    } else if (Offset(copy->end_offset()) != end) {
      problems->push_back(
          Waiting(name, StrCat("is copied up to offset ", copy->end_offset(), " of ", end,
                               copy->lag_ms() == 0 ? ", where a transaction is open" : "")));
    }
  }
}

void AddToReply(const pb::MirrorProblem& problem, pb::PromoteMirrorReply* reply) {
  if (!problem.blocking()) {
    if (reply->warnings_size() < kMaxPromotionWarnings) {
      *reply->add_warnings() = problem;
    } else if (reply->warnings_size() == kMaxPromotionWarnings) {
      *reply->add_warnings() = ToMessage({kNotChecked, "further warnings are left out", {}, false});
    }
  } else if (reply->waiting_for_size() < kMaxWaitingReasons) {
    reply->add_waiting_for(problem.code().empty() ? problem.message() : DescribeProblem(problem));
  }
}

// A forced promotion goes ahead, and says what it leaves behind.
void ExplainForce(const std::vector<TopicRef>& topics, pb::Mirror* status, Problems* problems) {
  problems->push_back(
      {kNotChecked,
       "the source was not asked, so its latest records, topics, ACLs and group "
       "offsets may be missing, and groups that had members here keep their offsets",
       {},
       false});
  // That the source is lost is no news, and every partition would repeat it.
  google::protobuf::RepeatedPtrField<pb::MirrorProblem> known;
  known.Swap(status->mutable_problems());
  for (pb::MirrorProblem& problem : known) {
    problem.set_blocking(false);
    if (problem.code() != kSourceUnavailable) *status->add_problems() = std::move(problem);
  }
  const std::set<std::string> names = NamesOf(topics);
  for (const pb::MirrorPartition& one : status->partitions())
    if (names.contains(one.topic()) && one.source_end_offset() > one.end_offset())
      problems->push_back({kRecordsMissed,
                           StrCat("offsets ", one.end_offset(), " to ", one.source_end_offset() - 1,
                                  " of partition ", one.partition(), " were not copied"),
                           one.topic(), false});
}

// An offset gap follows the end of the copy, which only a leader knows.
void AddUnknownEnds(const std::vector<TopicRef>& topics, const pb::Mirror& status,
                    Problems* problems) {
  const std::map<PartitionName, int64_t> ends = EndsIn(status);
  for (const TopicRef& topic : topics)
    for (uint32_t i = 0; i < topic->partitions.size(); ++i)
      if (!ends.contains({topic->name, i}))
        problems->push_back(Waiting({topic->name, i}, "has no leader to place the offset gap"));
}

// Whether the promotion has left none of the topics that it selects in `mirrored`.
bool HasSucceeded(const Supervisor::Promotion& promotion, const std::vector<TopicRef>& mirrored) {
  const auto& outcome = promotion.outcome;
  if (!outcome || !outcome->ok() || !(*outcome)->waiting_for().empty()) return false;
  const auto selected = NamePattern::Compile("topics", promotion.request.topics(), true);
  return selected.ok() && std::ranges::none_of(mirrored, [&](const TopicRef& topic) {
           return selected->Matches(topic->name);
         });
}

// A promotion has compared only the partitions that `before` shows.
void AddNewPartitions(const SourceMetadata& before, const SourceMetadata& after,
                      const MirrorScope& scope, Problems* problems) {
  for (const auto& [name, topic] : after.topics) {
    const auto known = before.topics.find(name);
    if (scope.Selects(name) && (known == before.topics.end() || known->second.id != topic.id ||
                                known->second.partitions.size() != topic.partitions.size()))
      problems->push_back({{}, StrCat(name, " has new partitions at the source"), name});
  }
}

}  // namespace

void Supervisor::Findings::Replace(Problems next, MonoTime now) {
  problems = std::move(next);
  if (std::ranges::none_of(problems, &Problem::blocking)) {
    blocked_since.reset();
  } else if (!blocked_since) {
    blocked_since = now;
  }
}

Supervisor::Supervisor(std::unique_ptr<MirrorScope> scope, Term term)
    : scope_(std::move(scope)), local_(scope_->local), term_(term), offsets_(*scope_, term) {}

void Supervisor::Reconcile(const stored::MirrorValue& mirror) {
  if (promotion_ != nullptr && !promotion_->outcome) return;
  if (!mirror.paused()) {
    if (!job_.running()) job_ = Supervise(nullptr);
    return;
  }
  job_ = Job();
  scope_->source.CloseIdleConnections();
  topic_findings_ = offset_findings_ = {};
  hidden_due_ = local_.Now();
}

void Supervisor::Describe(pb::Mirror* out) const {
  if (compared_topics_ && !topic_findings_.blocked_since) out->set_state("following");
  for (const Findings* findings : {&topic_findings_, &offset_findings_})
    for (const Problem& problem : findings->problems)
      if (!problem.blocking || local_.Now() - *findings->blocked_since >= kFindingPatience)
        *out->add_problems() = ToMessage(problem);
  if (hidden_)
    for (const Problem& problem : hidden_->problems) *out->add_problems() = ToMessage(problem);
}

std::vector<TopicRef> Supervisor::MirroredTopics() const {
  std::vector<TopicRef> topics = local_.TopicsOf(scope_->spec.name());
  std::erase_if(topics, [](const TopicRef& topic) { return !topic->mirrored; });
  return topics;
}

// --- Following the source

Job Supervisor::Supervise(std::shared_ptr<Promotion> promotion) {
  if (promotion != nullptr) {
    promotion->outcome = co_await Attempt(promotion->request);
    offset_findings_ = {};
  }
  for (MonoTime topics_due = local_.Now();;) {
    const MirrorRef mirror = local_.catalogue().FindMirror(scope_->spec.name());
    if (mirror == nullptr || mirror->paused()) co_return Finished();
    const bool with_topics = local_.Now() >= topics_due;
    if (with_topics) topics_due = local_.Now() + kTopicInterval;
    co_await Round(mirror, with_topics);
    co_await Sleep(local_.runtime(), kOffsetInterval);
  }
}

AsyncOr<SourceMetadata> Supervisor::ReadMetadata(const stored::MirrorValue& mirror) {
  scope_->source.DistrustMetadata();
  const std::optional<std::vector<std::string>> all;
  VARVE_CO_ASSIGN_OR_RETURN(SourceMetadata metadata, co_await scope_->source.Metadata(all));
  if (const auto other = CheckSameCluster(mirror.source_cluster_id(), metadata))
    co_return MakeErrorText(Reason::MIRROR_REFUSED, other->message);
  for (const auto& [name, topic] : metadata.topics)
    for (const SourceRoute& route : topic.partitions)
      source_epoch_ = std::max(source_epoch_, Term(std::max(route.leader_epoch, 0)));
  co_return metadata;
}

Job Supervisor::Round(MirrorRef mirror, bool with_topics) {
  const bool finished = mirror->promoted() && MirroredTopics().empty();
  if (finished && !with_topics) co_return Finished();
  const absl::StatusOr<SourceMetadata> metadata = co_await ReadMetadata(*mirror);
  Problems problems;
  if (!metadata.ok()) {
    // What the source was seen to have stays true. After a promotion, it is expected to go away.
    problems = topic_findings_.problems;
    std::erase_if(problems, [finished](const Problem& one) {
      return one.code != kSourceWritten &&
             (finished || (one.code != kTopicRefused && one.code != kAclRefused));
    });
    problems.push_back(finished ? Unwatched(metadata.status()) : SourceProblem(metadata.status()));
    topic_findings_.Replace(std::move(problems), local_.Now());
    offset_findings_ = {};
    co_return Finished();
  }
  if (with_topics) co_await FollowTopicsAndAcls(mirror, *metadata);
  if (const std::set<std::string> topics = NamesOf(MirroredTopics()); !topics.empty()) {
    const SourceGroups groups =
        co_await ReadSourceGroups(*scope_, *metadata, topics, /*require_stable=*/false, &problems);
    saw_groups_ = saw_groups_ || !groups.empty();
    pb::Mirror status;
    if (!groups.empty()) status = co_await local_.GatherStatus(scope_->spec.name());
    co_await offsets_.Send(groups, status, &problems);
  }
  offset_findings_.Replace(std::move(problems), local_.Now());
  co_return Finished();
}

Job Supervisor::FollowTopicsAndAcls(MirrorRef mirror, const SourceMetadata& metadata) {
  Problems problems;
  // The ACLs come first, so that no copied record is readable before its denials exist.
  if (!mirror->promoted()) co_await SyncAcls(*scope_, &problems);
  const std::vector<TopicRef> before = MirroredTopics();
  const absl::Status status = co_await SyncTopics(*scope_, mirror, metadata, &problems);
  if (!status.ok()) problems.push_back(SourceProblem(status));
  // A fresh copy of a deleted topic has lost its offsets.
  if (MirroredTopics() != before) offsets_.Forget();
  const SourceOffsets ends = co_await WatchSource(*scope_, mirror, metadata, &problems);
  if (paces_.size() > 2 * ends.offsets.size() && ends.status.ok())
    std::erase_if(paces_, [&](const auto& one) { return !ends.offsets.contains(one.first); });
  NotePace(ends);
  if (!hidden_ || local_.Now() >= hidden_due_) {
    HiddenNames hidden = co_await FindHiddenNames(*scope_);
    if (hidden.answered) hidden_due_ = local_.Now() + kHiddenNamesInterval;
    if (hidden.answered || !hidden_) hidden_ = std::move(hidden);
  }
  topic_findings_.Replace(std::move(problems), local_.Now());
  compared_topics_ = true;
  co_return Finished();
}

void Supervisor::NotePace(const SourceOffsets& ends) {
  const MonoTime now = local_.Now();
  for (const auto& [name, end] : ends.offsets) {
    Pace& pace = paces_.try_emplace(name, Pace{end}).first->second;
    if (std::exchange(pace.end, end) == end) continue;
    if (pace.changed) pace.interval = std::max(now - *pace.changed, pace.interval / 2);
    pace.changed = now;
  }
}

// --- Promotion

std::shared_ptr<const Supervisor::Promotion> Supervisor::Promote(
    const pb::PromoteMirrorRequest& request) {
  if (promotion_ != nullptr && !promotion_->outcome &&
      (promotion_->request.force() || !request.force()))
    return promotion_;
  // The caller may have missed the reply of a promotion that has succeeded, with its warnings.
  if (promotion_ != nullptr && promotion_->request.topics() == request.topics() &&
      promotion_->request.offset_gap() == request.offset_gap() &&
      HasSucceeded(*promotion_, MirroredTopics()))
    return promotion_;
  promotion_ = std::make_shared<Promotion>();
  promotion_->request = request;
  job_ = Job();
  job_ = Supervise(promotion_);
  return promotion_;
}

AsyncOr<pb::PromoteMirrorReply> Supervisor::Attempt(const pb::PromoteMirrorRequest& request) {
  VARVE_CO_ASSIGN_OR_RETURN(const NamePattern selected,
                            NamePattern::Compile("topics", request.topics(), true));
  const MirrorRef mirror = local_.catalogue().FindMirror(request.name());
  if (mirror == nullptr) co_return UnknownMirror(request.name());
  const auto pending = [&] {
    std::vector<TopicRef> topics = MirroredTopics();
    std::erase_if(topics, [&](const TopicRef& topic) { return !selected.Matches(topic->name); });
    return topics;
  };
  const bool whole_mirror = request.topics().empty();
  std::vector<TopicRef> topics = pending();
  pb::PromoteMirrorReply reply;
  pb::Mirror status;
  Problems problems;
  const bool has_work = !topics.empty() || (whole_mirror && !mirror->promoted());
  if (has_work && request.force()) {
    status = co_await local_.GatherStatus(request.name());
    ExplainForce(topics, &status, &problems);
    if (request.offset_gap() != 0) AddUnknownEnds(topics, status, &problems);
  } else if (has_work) {
    if (mirror->paused())
      co_return MakeError(Reason::MIRROR_REFUSED,
                          "the mirror is paused; resume it, or promote with --force");
    const absl::StatusOr<SourceMetadata> metadata = co_await ReadMetadata(*mirror);
    if (metadata.ok()) {
      co_await FollowTopicsAndAcls(mirror, *metadata);
      problems = topic_findings_.problems;
      topics = pending();
      status = co_await Converge(*metadata, topics, &problems);
      co_await CheckLateChanges(request, mirror, *metadata, &problems);
    } else {
      problems.push_back(SourceProblem(metadata.status()));
    }
  } else {
    problems.push_back(
        {kNotChecked,
         "an earlier call has promoted the topics and fixed their offset gap, and its "
         "warnings are not known any more; run 'varve mirror describe'",
         {},
         false});
  }
  // The copies know why a partition has stopped, so their problems come first.
  for (const pb::MirrorProblem& problem : status.problems())
    if ((problem.has_partition() || request.force()) &&
        (problem.topic().empty() || selected.Matches(problem.topic())))
      AddToReply(problem, &reply);
  for (const Problem& problem : problems)
    if (problem.topic.empty() || selected.Matches(problem.topic))
      AddToReply(ToMessage(problem), &reply);
  if (has_work && reply.waiting_for().empty())
    VARVE_CO_RETURN_IF_ERROR(co_await MakeWritable(topics, status, request));
  if (reply.waiting_for().empty()) co_await local_.AwaitBrokers();
  for (const TopicRef& topic : local_.TopicsOf(request.name()))
    if (!topic->mirrored && selected.Matches(topic->name)) reply.add_topics(topic->name);
  if (!whole_mirror && !has_work && reply.topics().empty())
    co_return MakeError(Reason::UNKNOWN_TOPIC, "no topic of the mirror matches ",
                        QuoteText(request.topics()));
  co_return reply;
}

Job Supervisor::CheckLateChanges(const pb::PromoteMirrorRequest& request, MirrorRef mirror,
                                 const SourceMetadata& metadata, Problems* problems) {
  const HiddenNames hidden = co_await FindHiddenNames(*scope_);
  if (hidden.answered) hidden_ = hidden;
  for (Problem problem : hidden.problems) {
    problem.blocking = !request.allow_hidden();
    if (problem.blocking) problem.message += "; --allow-hidden promotes without it";
    problems->push_back(std::move(problem));
  }
  const absl::StatusOr<SourceMetadata> later = co_await ReadMetadata(*mirror);
  if (later.ok()) {
    AddNewPartitions(metadata, *later, *scope_, problems);
  } else {
    problems->push_back(SourceProblem(later.status()));
  }
  co_return Finished();
}

// A source that shows no sign of groups is not asked for coordinators, since it would create them.
Async<SourceGroups> Supervisor::ReadAllGroups(const SourceMetadata& metadata,
                                              const std::set<std::string>& topics,
                                              Problems* problems) {
  std::optional<absl::StatusOr<SourceCoordinators>> before;
  if (saw_groups_ || metadata.has_offsets_topic)
    before = co_await FindSourceCoordinators(*scope_, metadata);
  SourceGroups groups =
      co_await ReadSourceGroups(*scope_, metadata, topics, /*require_stable=*/true, problems);
  saw_groups_ = saw_groups_ || !groups.empty();
  if (!before && !saw_groups_) co_return groups;
  const absl::StatusOr<SourceCoordinators> after =
      co_await FindSourceCoordinators(*scope_, metadata);
  if (!after.ok()) {
    problems->push_back(
        {kOffsetsNotCopied,
         StrCat("some groups have no coordinator at the source: ", MessageOf(after.status()))});
  } else if (before && *before != after) {
    problems->push_back({{}, "the group coordinators are moving at the source"});
  }
  co_return groups;
}

// The offsets are read between two looks at the source's ends. If these are equal, and the copy has
// reached them, no transaction is open and the offsets belong to exactly these records.
Async<pb::Mirror> Supervisor::Converge(const SourceMetadata& metadata,
                                       const std::vector<TopicRef>& topics, Problems* problems) {
  for (const TopicRef& topic : topics)
    if (std::optional<Problem> problem = CheckSameTopic(*topic, metadata))
      problems->push_back(*std::move(problem));
  const std::vector<SourceRoute> routes = RoutesOf(topics, metadata);
  const std::set<std::string> names = NamesOf(topics);
  SourceClient& source = scope_->source;
  const SourceOffsets before =
      co_await source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
  co_await Sleep(local_.runtime(), kStandstill);
  pb::Mirror status = co_await local_.GatherStatus(scope_->spec.name());
  const SourceGroups groups = co_await ReadAllGroups(metadata, names, problems);
  const SourceOffsets after =
      co_await source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
  if (!after.status.ok()) problems->push_back(SourceProblem(after.status));
  AddUnfinishedPartitions(before, after, status, problems);
  NotePace(after);
  for (const auto& [name, end] : after.offsets) {
    const Pace& pace = paces_.at(name);
    const Nanos needed = std::min(2 * pace.interval, kLongestStandstill);
    if (pace.changed && local_.Now() - *pace.changed < needed)
      problems->push_back(
          Waiting(name, StrCat("has received records lately, and must stand still for ",
                               needed / kSecond, " s")));
  }
  for (pb::MirrorProblem& problem : *status.mutable_problems())
    if (IsDoubt(problem.code())) problem.set_blocking(true);
  for (const auto& [name, group] : groups)
    if (group.has_members)
      problems->push_back(
          {{}, StrCat("group ", QuoteText(name), " still has members at the source")});
  offsets_.Forget();
  co_await offsets_.Send(groups, status, problems);
  // Only the operator knows whether a group's members here were a trial or have done the work.
  for (Problem& problem : *problems)
    if (problem.code == kOffsetsNotCopied) problem.blocking = true;
  co_return status;
}

// The mirror changes first, so that it cannot create one of the topics again. After a crash in
// between, the remaining topics are still copied, and the next attempt checks them again.
Async<absl::Status> Supervisor::MakeWritable(const std::vector<TopicRef>& topics,
                                             const pb::Mirror& status,
                                             const pb::PromoteMirrorRequest& request) {
  const std::function<void(stored::MirrorValue&)> mark =
      [whole_mirror = request.topics().empty(),
       names = NamesOf(topics)](stored::MirrorValue& mirror) {
        std::set<std::string> all = names;
        all.insert(mirror.promoted_topics().begin(), mirror.promoted_topics().end());
        mirror.set_promoted(mirror.promoted() || whole_mirror);
        mirror.clear_promoted_topics();
        if (!mirror.promoted()) mirror.mutable_promoted_topics()->Add(all.begin(), all.end());
      };
  VARVE_CO_RETURN_IF_ERROR(co_await local_.EditMirror(scope_->spec.name(), mark));
  const LocalCluster::TopicEdit promote = PromotionAt(status, request.offset_gap());
  co_return co_await local_.EditTopics(topics, promote);
}

LocalCluster::TopicEdit Supervisor::PromotionAt(const pb::Mirror& status, int64_t gap) const {
  // A source must not make this cluster use up its terms.
  Term used = std::min(source_epoch_, Term(kLastClockTerm));
  for (const pb::MirrorPartition& partition : status.partitions())
    used = std::max(used, Term(partition.leader_epoch()));
  Term term = FirstTermAfter(used, local_.runtime().clock.Wall());
  gap = ChooseOffsetGap(gap, local_.catalogue().generation(), term.value());
  if (local_.catalogue().feature_level() < kFeatureLevel10) term = Term{};
  const auto ends = std::make_shared<std::map<PartitionName, int64_t>>(EndsIn(status));
  return [ends, term, gap](const TopicEntry& topic, stored::TopicMirror& mirror) {
    if (mirror.promoted()) return true;
    mirror.set_promoted(true);
    mirror.set_first_term(term.value());
    mirror.set_offset_gap(mirror.offset_gap() + gap);
    mirror.clear_faults();
    mirror.clear_promoted_ends();
    for (uint32_t i = 0; i < topic.partitions.size(); ++i) {
      const auto end = ends->find({topic.name, i});
      mirror.add_promoted_ends(end == ends->end() ? -1 : end->second);
      PlaceGapAfter(Offset(end == ends->end() ? 0 : end->second), i, &mirror);
    }
    return true;
  };
}

}  // namespace varve::server::mirror
