#include "server/mirror/promotion.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/new_history.h"
#include "server/mirror/acl_sync.h"
#include "server/mirror/source_watch.h"

namespace varve::server::mirror {
namespace {

// A partition with a slow producer must stand still for twice its interval, up to this.
constexpr Nanos kLongestStandstill = 30 * kSecond;
constexpr Nanos kNewTermPatience = 3 * kSecond;
constexpr int kMaxWaitingReasons = 20;
constexpr int kMaxPromotionWarnings = 1'000;

std::map<PartitionName, int64_t> EndsIn(const pb::Mirror& status) {
  std::map<PartitionName, int64_t> ends;
  for (const pb::MirrorPartition& partition : status.partitions())
    ends[{partition.topic(), partition.partition()}] = partition.end_offset();
  return ends;
}

void WaitFor(std::string reason, pb::PromoteMirrorReply* reply) {
  if (reply->waiting_for_size() < kMaxWaitingReasons) reply->add_waiting_for(std::move(reason));
}

void WarnOf(pb::MirrorProblem problem, pb::PromoteMirrorReply* reply) {
  if (reply->warnings_size() == kMaxPromotionWarnings)
    problem = ToMessage({kNotChecked, "further warnings are left out"});
  problem.set_blocking(false);
  if (reply->warnings_size() <= kMaxPromotionWarnings) *reply->add_warnings() = std::move(problem);
}

}  // namespace

void Promoter::NotePace(const SourceOffsets& ends) {
  const MonoTime now = local_.Now();
  std::erase_if(
      paces_, [&](const auto& one) { return local_.catalogue().Find(one.first.first) == nullptr; });
  for (const auto& [name, end] : ends.offsets) {
    Pace& pace = paces_.try_emplace(name, Pace{end}).first->second;
    if (std::exchange(pace.end, end) == end) continue;
    if (pace.changed) pace.interval = std::max(now - *pace.changed, pace.interval / 2);
    pace.changed = now;
  }
}

AsyncOr<pb::PromoteMirrorReply> Promoter::Attempt(const pb::PromoteMirrorRequest& request) {
  VARVE_CO_ASSIGN_OR_RETURN(const NamePattern selected, PromotedBy(request));
  const MirrorRef mirror = local_.catalogue().FindMirror(request.name());
  if (mirror == nullptr) co_return UnknownMirror(request.name());
  pb::PromoteMirrorReply reply;
  Comparison::Result seen;
  if (request.force() || mirror->paused() ||
      (mirror->promoted() && MirroredTopics(scope_).empty())) {
    seen = co_await Recall(request, selected, &reply);
  } else {
    seen = co_await Converge(request, mirror, selected, &reply);
  }
  const bool has_work = !seen.topics.empty() || (PromotesAll(request) && !mirror->promoted());
  if (has_work && mirror->paused() && !request.force())
    co_return MakeError(Reason::MIRROR_REFUSED,
                        "the mirror is paused; resume it, or promote with --force");
  const bool ready = reply.waiting_for().empty();
  if (ready && has_work) {
    VARVE_CO_RETURN_IF_ERROR(co_await MakeWritable(request, seen, &reply));
  } else if (ready) {
    WarnOf(ToMessage({kNotChecked,
                      "an earlier call has promoted the topics and fixed their offset gap, and its "
                      "warnings are not known any more; run 'varve mirror describe'"}),
           &reply);
    co_await local_.AwaitBrokers();
  }
  std::vector<TopicRef> promoted = local_.TopicsOf(request.name());
  std::erase_if(promoted,
                [&](const TopicRef& one) { return one->mirrored || !selected.Matches(one->name); });
  for (const TopicRef& topic : promoted) reply.add_topics(topic->name);
  if (!ready) co_return reply;
  if (promoted.empty() && !PromotesAll(request))
    co_return MakeError(Reason::UNKNOWN_TOPIC, "no topic of the mirror matches ",
                        QuoteText(request.topics().empty() ? ".*" : request.topics()),
                        request.exclude_topics().empty() ? "" : " and is not excluded");
  const std::vector<std::string> writers = co_await DescribeWriters(scope_, promoted);
  reply.mutable_writers()->Add(writers.begin(), writers.end());
  co_return reply;
}

Async<Comparison::Result> Promoter::Converge(const pb::PromoteMirrorRequest& request,
                                             MirrorRef mirror, NamePattern selected,
                                             pb::PromoteMirrorReply* reply) {
  Comparison::Result seen = co_await comparison_.Compare(mirror, selected, /*for_promotion=*/true);
  for (pb::MirrorProblem problem : seen.status.problems()) {
    const bool hides = problem.code() == kSourceHides;
    if (!problem.difference() || (hides && request.allow_hidden())) {
      WarnOf(problem, reply);
      continue;
    }
    if (hides) *problem.mutable_message() += "; --allow-hidden promotes without it";
    if (problem.code() == kSourceWritten)
      *problem.mutable_message() += "; --exclude promotes the other topics";
    WaitFor(DescribeProblem(problem), reply);
  }
  if (seen.metadata) co_await CheckStandstill(mirror, selected, seen, reply);
  co_return seen;
}

// The offsets were read between two looks at the source's ends. If these are equal, and the copy
// has reached them, no transaction is open and the offsets belong to exactly these records.
Job Promoter::CheckStandstill(MirrorRef mirror, NamePattern selected,
                              const Comparison::Result& seen, pb::PromoteMirrorReply* reply) {
  const std::vector<SourceRoute> routes = RoutesOf(seen.topics, *seen.metadata);
  SourceOffsets after =
      co_await scope_.source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
  NotePace(after);
  std::map<PartitionName, int64_t> copied = EndsIn(seen.status);
  for (const auto& [name, end] : after.offsets) {
    const auto before = seen.ends.offsets.find(name);
    const Pace& pace = paces_.at(name);
    const Nanos needed = std::min(2 * pace.interval, kLongestStandstill);
    if (before == seen.ends.offsets.end() || before->second != end || Offset(copied[name]) > end) {
      WaitFor(StrCat(name.first, "/", name.second, " still receives records at the source"), reply);
    } else if (pace.changed && local_.Now() - *pace.changed < needed) {
      WaitFor(
          StrCat(name.first, "/", name.second,
                 " has received records lately, and must stand still for ", needed / kSecond, " s"),
          reply);
    }
  }
  for (const auto& [name, group] : seen.groups)
    if (group.has_members)
      WaitFor(StrCat("group ", QuoteText(name), " still has members at the source"), reply);
  const absl::StatusOr<SourceMetadata> later = co_await comparison_.ReadMetadata(mirror);
  after.status.Update(later.status());
  if (!after.status.ok()) WaitFor(DescribeProblem(ToMessage(SourceProblem(after.status))), reply);
  if (!later.ok()) co_return;
  for (const auto& [name, topic] : later->topics) {
    const auto known = seen.metadata->topics.find(name);
    if (scope_.Selects(name) && selected.Matches(name) &&
        (known == seen.metadata->topics.end() || known->second.id != topic.id ||
         known->second.partitions.size() != topic.partitions.size()))
      WaitFor(StrCat(name, " has new partitions at the source"), reply);
  }
}

// Without the source, the last list must do.
Async<Comparison::Result> Promoter::Recall(const pb::PromoteMirrorRequest& request,
                                           NamePattern selected, pb::PromoteMirrorReply* reply) {
  Comparison::Result seen;
  seen.topics = MirroredTopics(scope_);
  std::erase_if(seen.topics, [&](const TopicRef& one) { return !selected.Matches(one->name); });
  seen.status = co_await local_.GatherStatus(request.name());
  for (const pb::MirrorProblem& problem : seen.status.problems()) {
    // That the source is lost is no news, and every partition would repeat it.
    if (problem.code() == kSourceUnavailable ||
        !(problem.topic().empty() || selected.Matches(problem.topic())))
      continue;
    const bool waits = problem.code() == kSourceWritten && !request.force();
    waits ? WaitFor(DescribeProblem(problem), reply) : WarnOf(problem, reply);
  }
  // An offset gap follows the end of the copy, which only a leader knows.
  const std::map<PartitionName, int64_t> ends = EndsIn(seen.status);
  for (const TopicRef& topic : seen.topics)
    for (uint32_t i = 0; request.offset_gap() != 0 && i < topic->partitions.size(); ++i)
      if (!ends.contains({topic->name, i}))
        WaitFor(StrCat(topic->name, "/", i, " has no leader to place the offset gap"), reply);
  co_return seen;
}

// The mirror changes first, so that it creates no topic afterwards. After a crash in between, the
// remaining topics are still copied, and the next attempt checks them again.
Async<absl::Status> Promoter::MakeWritable(const pb::PromoteMirrorRequest& request,
                                           const Comparison::Result& seen,
                                           pb::PromoteMirrorReply* reply) {
  const std::set<std::string> names = NamesOf(seen.topics);
  const std::function<void(stored::MirrorValue&)> mark = [whole_mirror = PromotesAll(request),
                                                          names](stored::MirrorValue& mirror) {
    std::set<std::string> all = names;
    all.insert(mirror.promoted_topics().begin(), mirror.promoted_topics().end());
    mirror.set_promoted(mirror.promoted() || whole_mirror);
    mirror.clear_promoted_topics();
    if (!mirror.promoted()) mirror.mutable_promoted_topics()->Add(all.begin(), all.end());
  };
  VARVE_CO_RETURN_IF_ERROR(co_await local_.EditMirror(request.name(), mark));
  const LocalCluster::TopicEdit promote = PromotionAt(seen.status, request.offset_gap());
  VARVE_CO_RETURN_IF_ERROR(co_await local_.EditTopics(seen.topics, promote));
  co_await local_.AwaitBrokers();
  if (!request.force()) co_return absl::OkStatus();
  std::vector<TopicRef> promoted = local_.TopicsOf(request.name());
  std::erase_if(promoted, [&](const TopicRef& topic) { return !names.contains(topic->name); });
  co_await CorrectPromotedEnds(local_, promoted, kNewTermPatience);
  WarnOf(ToMessage({kNotChecked,
                    "the source was not asked, so its latest records, topics, ACLs and group "
                    "offsets may be missing, and groups that had members here keep their offsets"}),
         reply);
  for (const pb::MirrorPartition& one : seen.status.partitions()) {
    const TopicRef topic = local_.catalogue().Find(one.topic());
    if (topic == nullptr || !scope_.Owns(*topic) || !names.contains(one.topic())) continue;
    if (const int64_t end = PromotedEndOf(*topic, one.partition()); end < one.source_end_offset())
      WarnOf(ToMessage({kRecordsMissed,
                        StrCat("offsets ", end, " to ", one.source_end_offset() - 1,
                               " of partition ", one.partition(), " were not copied"),
                        one.topic()}),
             reply);
  }
  co_return absl::OkStatus();
}

LocalCluster::TopicEdit Promoter::PromotionAt(const pb::Mirror& status, int64_t gap) const {
  // A source must not make this cluster use up its terms.
  Term used = std::min(comparison_.source_epoch(), Term(kLastClockTerm));
  for (const pb::MirrorPartition& partition : status.partitions())
    used = std::max(used, Term(partition.leader_epoch()));
  Term term = FirstTermAfter(used, local_.runtime().clock.Wall());
  gap = ChooseOffsetGap(gap, local_.catalogue().generation(), term.value());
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
