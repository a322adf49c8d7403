#include "server/mirror/comparison.h"

#include <algorithm>
#include <map>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/mirror/acl_sync.h"
#include "server/mirror/copier.h"
#include "server/mirror/inspection.h"
#include "server/mirror/source_coordinators.h"
#include "server/mirror/source_watch.h"
#include "server/mirror/topic_sync.h"

namespace varve::server::mirror {
namespace {

// Each refused name is an entry in the source's audit log.
constexpr Nanos kHiddenNamesInterval = 60 * kSecond;
constexpr Nanos kFindingPatience = 5 * kSecond;
// The source must take no record for this long before a promotion.
constexpr Nanos kStandstill = kSecond;
// Otherwise the copy has this long to reach the ends that the source had.
constexpr Nanos kCatchUpPatience = 5 * kSecond;
constexpr int kMaxComparedProblems = 10'000;

// `allows_open` passes a copy that has every record before an open transaction.
Problems FindUnfinishedCopies(const Comparison::Result& result, bool allows_open) {
  std::map<PartitionName, const pb::MirrorPartition*> copies;
  for (const pb::MirrorPartition& partition : result.status.partitions())
    copies[{partition.topic(), partition.partition()}] = &partition;
  Problems problems;
  for (const SourceRoute& route : RoutesOf(result.topics, *result.metadata)) {
    const auto end = result.ends.offsets.find(route.name);
    const pb::MirrorPartition* copy = copies[route.name];
    std::string what;
    if (end == result.ends.offsets.end()) {
      what = StrCat("has no known end: ", MessageOf(result.ends.status));
    } else if (copy == nullptr || !copy->checked()) {
      what = "is not being copied at the moment";
    } else if (Offset(copy->end_offset()) < end->second && !(allows_open && copy->lag_ms() == 0)) {
      what = StrCat("is copied up to offset ", copy->end_offset(), " of ", end->second,
                    copy->lag_ms() == 0 ? ", where a transaction is open" : "");
    }
    if (!what.empty())
      problems.push_back(Warning(kNotCopiedYet, StrCat("partition ", route.name.second, " ", what),
                                 route.name.first));
  }
  return problems;
}

}  // namespace

void RankProblems(int most, ProblemList* problems) {
  for (pb::MirrorProblem& one : *problems)
    one.set_difference(IsDifference(one.code(), one.blocking()));
  std::stable_sort(problems->pointer_begin(), problems->pointer_end(),
                   [](const pb::MirrorProblem* a, const pb::MirrorProblem* b) {
                     return std::pair(a->blocking(), a->difference()) >
                            std::pair(b->blocking(), b->difference());
                   });
  while (problems->size() > most) problems->RemoveLast();
}

std::vector<TopicRef> MirroredTopics(const MirrorScope& scope) {
  std::vector<TopicRef> topics = scope.local.TopicsOf(scope.spec.name());
  std::erase_if(topics, [](const TopicRef& topic) { return !topic->mirrored; });
  return topics;
}

std::set<std::string> NamesOf(const std::vector<TopicRef>& topics) {
  std::set<std::string> names;
  for (const TopicRef& topic : topics) names.insert(topic->name);
  return names;
}

Problem SourceProblem(const absl::Status& status) {
  return {ReasonOf(status) == Reason::MIRROR_REFUSED ? kSourceRecreated : kSourceUnavailable,
          std::string(MessageOf(status))};
}

void Comparison::Findings::Replace(Problems next, MonoTime now) {
  problems = std::move(next);
  if (std::ranges::none_of(problems, &Problem::blocking)) {
    blocked_since.reset();
  } else if (!blocked_since) {
    blocked_since = now;
  }
}

void Comparison::Describe(pb::Mirror* out) const {
  if (compared_topics_ && !topic_findings_.blocked_since) out->set_state("following");
  for (const Findings* findings : {&topic_findings_, &offset_findings_})
    for (const Problem& problem : findings->problems)
      if (!problem.blocking || local_.Now() - *findings->blocked_since >= kFindingPatience)
        *out->add_problems() = ToMessage(problem);
  if (hidden_)
    for (const Problem& problem : hidden_->problems) *out->add_problems() = ToMessage(problem);
}

void Comparison::Forget() {
  topic_findings_ = offset_findings_ = {};
  hidden_due_ = local_.Now();
  compared_topics_ = false;
}

AsyncOr<pb::CheckMirrorReply> Comparison::Preview() {
  VARVE_CO_ASSIGN_OR_RETURN(const SourceMetadata metadata, co_await ReadMetadata(nullptr));
  pb::CheckMirrorReply reply;
  reply.set_source_cluster_id(metadata.cluster_id);
  std::set<std::string> names;
  std::vector<SourceRoute> routes;
  for (const auto& [name, topic] : metadata.topics) {
    if (!scope_.Selects(name)) continue;
    names.insert(name);
    routes.insert(routes.end(), topic.partitions.begin(), topic.partitions.end());
    pb::MirrorTopic& added = *reply.add_topics();
    added.set_name(name);
    added.set_partitions(static_cast<uint32_t>(topic.partitions.size()));
  }
  const HiddenNames hidden = co_await FindHiddenNames(scope_);
  Problems problems = hidden.problems;
  if (names.empty())
    problems.push_back(
        Warning(kNoTopics, "no topic that the source shows matches the pattern yet"));
  if (local_.catalogue().partition_count() + routes.size() > limits::kMaxPartitionsPerBroker)
    problems.push_back({kTopicRefused, StrCat("this cluster would have more than ",
                                              limits::kMaxPartitionsPerBroker, " partitions")});
  VARVE_CO_RETURN_IF_ERROR(co_await SyncTopics(scope_, nullptr, metadata, &problems));
  reply.set_records(co_await CheckReadable(scope_, routes, &problems));
  const SourceGroups groups =
      co_await ReadAllGroups(metadata, names, /*require_stable=*/false, &problems);
  reply.set_groups(static_cast<uint32_t>(groups.size()));
  co_await CheckGroupSettings(scope_, groups, &problems);
  const std::optional<std::vector<Acl>> read = co_await ReadSourceAcls(scope_, metadata, &problems);
  const std::vector<Acl> acls = read.value_or(std::vector<Acl>());
  reply.set_acls(static_cast<uint32_t>(acls.size()));
  co_await NoteMissingUsers(scope_, acls, &problems);
  co_await NoteTopicsWithoutAcls(local_, names, acls, &problems);
  for (const Problem& problem : problems) *reply.add_problems() = ToMessage(problem);
  RankProblems(kMaxComparedProblems, reply.mutable_problems());
  co_return reply;
}

Async<Comparison::Result> Comparison::Compare(MirrorRef mirror, NamePattern selected,
                                              bool for_promotion) {
  Result result;
  ProblemList list;
  Problems problems;
  absl::StatusOr<SourceMetadata> metadata = co_await ReadMetadata(mirror);
  if (metadata.ok()) {
    result.metadata = *std::move(metadata);
    hidden_.reset();
    result.ends = co_await CompareTopics(mirror, *result.metadata);
    problems = topic_findings_.problems;
    result.topics = MirroredTopics(scope_);
    std::erase_if(result.topics, [&](const TopicRef& one) { return !selected.Matches(one->name); });
    co_await CompareRecords(for_promotion, &result, &problems);
    if (const std::set<std::string> names = NamesOf(result.topics); !names.empty()) {
      result.groups = co_await ReadAllGroups(*result.metadata, names, for_promotion, &problems);
      co_await offsets_.Send(result.groups, result.status, &problems);
    }
    problems.insert(problems.end(), hidden_->problems.begin(), hidden_->problems.end());
  } else {
    NoteLostSource(*mirror, metadata.status());
    problems.push_back(topic_findings_.problems.back());
  }
  // The copies know why a partition has stopped, so their problems come first.
  for (const pb::MirrorProblem& problem : result.status.problems())
    if (problem.has_partition() && selected.Matches(problem.topic())) *list.Add() = problem;
  for (const Problem& problem : problems)
    if (problem.topic.empty() || selected.Matches(problem.topic)) *list.Add() = ToMessage(problem);
  RankProblems(kMaxComparedProblems, &list);
  result.status.mutable_problems()->Swap(&list);
  co_return result;
}

Async<SourceOffsets> Comparison::Refresh(MirrorRef mirror, bool with_topics) {
  SourceOffsets ends;
  if (mirror->promoted() && MirroredTopics(scope_).empty() && !with_topics) co_return ends;
  const absl::StatusOr<SourceMetadata> metadata = co_await ReadMetadata(mirror);
  if (!metadata.ok()) {
    NoteLostSource(*mirror, metadata.status());
    co_return ends;
  }
  if (with_topics) ends = co_await CompareTopics(mirror, *metadata);
  Problems problems;
  if (const std::set<std::string> topics = NamesOf(MirroredTopics(scope_)); !topics.empty()) {
    const SourceGroups groups =
        co_await ReadSourceGroups(scope_, *metadata, topics, /*require_stable=*/false, &problems);
    saw_groups_ = saw_groups_ || !groups.empty();
    pb::Mirror status;
    if (!groups.empty()) status = co_await local_.GatherStatus(scope_.spec.name());
    co_await offsets_.Send(groups, status, &problems);
  }
  offset_findings_.Replace(std::move(problems), local_.Now());
  co_return ends;
}

AsyncOr<SourceMetadata> Comparison::ReadMetadata(MirrorRef mirror) {
  if (mirror != nullptr) scope_.source.DistrustMetadata();
  const std::optional<std::vector<std::string>> all;
  VARVE_CO_ASSIGN_OR_RETURN(SourceMetadata metadata, co_await scope_.source.Metadata(all));
  if (mirror == nullptr) co_return metadata;
  if (const auto other = CheckSameCluster(mirror->source_cluster_id(), metadata))
    co_return MakeErrorText(Reason::MIRROR_REFUSED, other->message);
  for (const auto& [name, topic] : metadata.topics)
    for (const SourceRoute& route : topic.partitions)
      source_epoch_ = std::max(source_epoch_, Term(std::max(route.leader_epoch, 0)));
  co_return metadata;
}

// What the source was seen to have stays true. After a promotion, it is expected to go away.
void Comparison::NoteLostSource(const stored::MirrorValue& mirror, const absl::Status& why) {
  const bool finished = mirror.promoted() && MirroredTopics(scope_).empty();
  Problems problems = topic_findings_.problems;
  std::erase_if(problems, [finished](const Problem& one) {
    return one.code != kSourceWritten &&
           (finished || (one.code != kTopicRefused && one.code != kAclRefused));
  });
  problems.push_back(finished ? Unwatched(why) : SourceProblem(why));
  topic_findings_.Replace(std::move(problems), local_.Now());
  offset_findings_ = {};
}

Async<SourceOffsets> Comparison::CompareTopics(MirrorRef mirror, const SourceMetadata& metadata) {
  Problems problems;
  // The ACLs come first, so that no copied record is readable before its denials exist.
  if (!mirror->promoted()) co_await SyncAcls(scope_, metadata, &problems);
  const absl::Status status = co_await SyncTopics(scope_, mirror, metadata, &problems);
  if (!status.ok()) problems.push_back(SourceProblem(status));
  SourceOffsets ends = co_await WatchSource(scope_, mirror, metadata, &problems);
  if (!hidden_ || local_.Now() >= hidden_due_) {
    HiddenNames hidden = co_await FindHiddenNames(scope_);
    hidden_due_ = local_.Now() + (hidden.answered ? kHiddenNamesInterval : 0);
    if (hidden.answered || !hidden_) hidden_ = std::move(hidden);
  }
  topic_findings_.Replace(std::move(problems), local_.Now());
  compared_topics_ = true;
  co_return ends;
}

Job Comparison::CompareRecords(bool for_promotion, Result* result, Problems* problems) {
  for (const TopicRef& topic : result->topics)
    if (std::optional<Problem> problem = CheckSameTopic(*topic, *result->metadata))
      problems->push_back(*std::move(problem));
  const MonoTime give_up = local_.Now() + kCatchUpPatience;
  // A verification may just have dismissed a doubt.
  if (!for_promotion) co_await local_.AwaitBrokers();
  do {
    co_await Sleep(local_.runtime(), for_promotion ? kStandstill : 100 * kMillisecond);
    result->status = co_await local_.GatherStatus(scope_.spec.name());
  } while (!for_promotion && local_.Now() < give_up &&
           !FindUnfinishedCopies(*result, /*allows_open=*/false).empty());
  const Problems unfinished = FindUnfinishedCopies(*result, /*allows_open=*/!for_promotion);
  problems->insert(problems->end(), unfinished.begin(), unfinished.end());
}

// A source that shows no sign of groups is not asked for coordinators, since it would create them.
Async<SourceGroups> Comparison::ReadAllGroups(const SourceMetadata& metadata,
                                              const std::set<std::string>& topics,
                                              bool require_stable, Problems* problems) {
  std::optional<absl::StatusOr<SourceCoordinators>> before;
  if (saw_groups_ || metadata.has_offsets_topic)
    before = co_await FindSourceCoordinators(scope_, metadata);
  SourceGroups groups =
      co_await ReadSourceGroups(scope_, metadata, topics, require_stable, problems);
  saw_groups_ = saw_groups_ || !groups.empty();
  if (!before && !saw_groups_) co_return groups;
  const absl::StatusOr<SourceCoordinators> after =
      co_await FindSourceCoordinators(scope_, metadata);
  if (!after.ok()) {
    problems->push_back(Warning(
        kOffsetsNotCopied,
        StrCat("some groups have no coordinator at the source: ", MessageOf(after.status()))));
  } else if (before && *before != after) {
    problems->push_back(
        Warning(kOffsetsNotCopied, "the group coordinators are moving at the source"));
  }
  co_return groups;
}

}  // namespace varve::server::mirror
