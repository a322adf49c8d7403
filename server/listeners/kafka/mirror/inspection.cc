#include "server/listeners/kafka/mirror/inspection.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "server/cluster/topic_settings.h"
#include "server/listeners/kafka/mirror/acl_sync.h"
#include "server/listeners/kafka/mirror/offset_sync.h"
#include "server/listeners/kafka/mirror/partition_copy.h"
#include "server/listeners/kafka/mirror/topic_sync.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kVerifySlice = 3 * kSecond;
constexpr size_t kVerifyReadBytes = limits::kMiB;
constexpr size_t kMaxDigests = 200'000;
constexpr int kMaxEmptyFetches = 10;
constexpr size_t kMaxCheckProblems = 10'000;

// The records of one side that are read and not yet compared.
struct DigestRun {
  std::vector<RecordDigest> records;
  Offset next;  // behind what was read
};

absl::StatusOr<DigestRun> DigestBatches(const std::vector<RecordBatchView>& batches, Offset from,
                                        Offset next) {
  DigestRun run{{}, next};
  for (const RecordBatchView& batch : batches) {
    if (run.records.size() >= kMaxDigests) {
      run.next = batch.base_offset();
      break;
    }
    VARVE_RETURN_IF_ERROR(AddDigests(batch, from, next, &run.records));
  }
  return run;
}

AsyncOr<DigestRun> ReadLocalDigests(LocalCluster& local, GroupId group, Offset from) {
  VARVE_CO_ASSIGN_OR_RETURN(const ReadOutcome read,
                            co_await local.Read(group, from, kVerifyReadBytes));
  if (read.next_offset <= from)
    co_return MakeError(Reason::INVALID_REQUEST, "the copy ends at offset ", from);
  const std::function<absl::StatusOr<DigestRun>()> digest = [read,
                                                             from]() -> absl::StatusOr<DigestRun> {
    std::vector<RecordBatchView> batches;
    for (const Entry& entry : read.entries) {
      VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
      batches.push_back(batch);
    }
    return DigestBatches(batches, from, read.next_offset);
  };
  co_return co_await local.OnWorker(digest);
}

// A run that ends at `from` means that the source has nothing there.
AsyncOr<DigestRun> ReadSourceDigests(MirrorScope& scope, const SourceRoute& route, Offset from) {
  const std::vector<FetchFrom> asked = {{route, from}};
  for (int attempt = 0; attempt < kMaxEmptyFetches; ++attempt) {
    VARVE_CO_ASSIGN_OR_RETURN(
        FetchedPartitions fetched,
        co_await scope.source.Fetch(asked, kVerifyReadBytes, 100 * kMillisecond));
    const FetchedPartition& partition = fetched[route.name];
    if (partition.error == kafka::ErrorCode::OFFSET_OUT_OF_RANGE) break;
    if (partition.error != kafka::ErrorCode::NONE)
      co_return MakeError(Reason::SOURCE_FAILED, "the source refuses a fetch with ",
                          DescribeSourceError(partition.error));
    const std::function<absl::StatusOr<DigestRun>()> digest =
        [records = partition.records, from]() -> absl::StatusOr<DigestRun> {
      const CommittedBatches scan = ScanBatches(records, from);
      if (scan.next == from && !scan.status.ok())
        return MakeError(Reason::SOURCE_FAILED, "the source's batch at offset ", from,
                         " is invalid: ", MessageOf(scan.status));
      return DigestBatches(scan.batches, from, scan.next);
    };
    VARVE_CO_ASSIGN_OR_RETURN(DigestRun run, co_await scope.local.OnWorker(digest));
    if (run.next > from) co_return run;
  }
  DigestRun nothing{{}, from};
  co_return nothing;
}

// Compares the records in [from, to), and stops at the first difference.
void CompareRuns(const DigestRun& here, const DigestRun& source, Offset from, Offset to,
                 bool compacted, pb::VerifyMirrorReply* reply) {
  auto ours = std::ranges::lower_bound(here.records, from, {}, &RecordDigest::offset);
  auto theirs = std::ranges::lower_bound(source.records, from, {}, &RecordDigest::offset);
  for (;;) {
    const Offset our_next = ours == here.records.end() ? to : ours->offset;
    const Offset their_next = theirs == source.records.end() ? to : theirs->offset;
    const Offset at = std::min(our_next, their_next);
    if (at >= to) return;
    if (our_next == their_next) {
      if ((ours++)->digest != (theirs++)->digest)
        return reply->set_difference(StrCat("the records at offset ", at, " differ"));
      reply->set_records(reply->records() + 1);
      continue;
    }
    if (!compacted)
      return reply->set_difference(
          StrCat("only the ", at == our_next ? "copy" : "source", " has a record at offset ", at));
    reply->set_compacted(reply->compacted() + 1);
    ++(at == our_next ? ours : theirs);
  }
}

AsyncOr<SourceRoute> FindSourceRoute(MirrorScope& scope, const TopicEntry& topic,
                                     uint32_t partition) {
  const std::optional<std::vector<std::string>> names(std::in_place, 1, topic.name);
  VARVE_CO_ASSIGN_OR_RETURN(const SourceMetadata metadata, co_await scope.source.Metadata(names));
  if (const std::optional<Problem> problem = CheckSameTopic(topic, metadata))
    co_return MakeErrorText(
        problem->code == kSourceUnavailable ? Reason::SOURCE_FAILED : Reason::MIRROR_REFUSED,
        problem->message);
  co_return metadata.topics.at(topic.name).partitions[partition];
}

// Below the later of the two log starts, there is nothing to compare.
AsyncOr<Offset> FindCommonStart(MirrorScope& scope, GroupId group, const SourceRoute& route) {
  const std::vector<SourceRoute> routes = {route};
  const SourceOffsets starts =
      co_await scope.source.ListOffsets(routes, SourceClient::Bound::kStart);
  VARVE_CO_RETURN_IF_ERROR(starts.status);
  const Term term = scope.local.LedTerm(group).value_or(Term());
  VARVE_CO_ASSIGN_OR_RETURN(const LocalLog log, co_await scope.local.Bounds(group, term));
  co_return std::max(log.start, starts.offsets.at(route.name));
}

// Counts the offsets, and fetches from the start of each topic's first partition. That shows
// whether the user may read it, and whether its oldest batch has a format that can be copied.
Job CheckReadable(MirrorScope& scope, const std::vector<SourceRoute>& routes,
                  pb::CheckMirrorReply* reply, Problems* problems) {
  const SourceOffsets starts =
      co_await scope.source.ListOffsets(routes, SourceClient::Bound::kStart);
  const SourceOffsets ends =
      co_await scope.source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
  if (!starts.status.ok())
    problems->push_back({kSourceUnavailable, std::string(MessageOf(starts.status))});
  for (const SourceRoute& route : routes) {
    const auto start = starts.offsets.find(route.name);
    const auto end = ends.offsets.find(route.name);
    if (start == starts.offsets.end() || end == ends.offsets.end()) continue;
    reply->set_records(AddCounts(reply->records(), end->second - start->second));
    if (route.name.second != 0) continue;
    const std::vector<FetchFrom> asked = {{route, start->second}};
    absl::StatusOr<FetchedPartitions> fetched = co_await scope.source.Fetch(asked, 1, 0);
    if (!fetched.ok()) {
      problems->push_back(
          {kSourceUnavailable, std::string(MessageOf(fetched.status())), route.name.first});
      break;
    }
    const FetchedPartition& partition = (*fetched)[route.name];
    if (partition.error == kafka::ErrorCode::TOPIC_AUTHORIZATION_FAILED)
      problems->push_back(
          {kSourceUnavailable, "the mirror's user may not read the topic", route.name.first});
    if (const absl::Status valid = ScanBatches(partition.records, start->second).status;
        !valid.ok())
      problems->push_back({kSourceInvalid,
                           StrCat("its oldest batch cannot be copied: ", MessageOf(valid)),
                           route.name.first});
  }
  co_return Finished();
}

}  // namespace

AsyncOr<pb::CheckMirrorReply> CheckSource(MirrorScope& scope) {
  const std::optional<std::vector<std::string>> all;
  VARVE_CO_ASSIGN_OR_RETURN(const SourceMetadata metadata, co_await scope.source.Metadata(all));
  pb::CheckMirrorReply reply;
  reply.set_source_cluster_id(metadata.cluster_id);
  Problems problems;
  std::set<std::string> names;
  std::vector<SourceRoute> routes;
  for (const auto& [name, topic] : metadata.topics) {
    if (!scope.Selects(name)) continue;
    names.insert(name);
    routes.insert(routes.end(), topic.partitions.begin(), topic.partitions.end());
    pb::MirrorTopic& added = *reply.add_topics();
    added.set_name(name);
    added.set_partitions(static_cast<uint32_t>(topic.partitions.size()));
  }
  if (names.empty())
    problems.push_back(
        {kNoTopics, "no topic that the source shows matches the pattern yet", {}, false});
  if (scope.local.catalogue().partition_count() + routes.size() > limits::kMaxPartitionsPerBroker)
    problems.push_back({kTopicRefused, StrCat("this cluster would have more than ",
                                              limits::kMaxPartitionsPerBroker, " partitions")});
  VARVE_CO_RETURN_IF_ERROR(co_await SyncTopics(scope, nullptr, metadata, &problems));
  co_await CheckReadable(scope, routes, &reply, &problems);
  const SourceGroups groups =
      co_await ReadSourceGroups(scope, metadata, names, /*require_stable=*/false, &problems);
  reply.set_groups(static_cast<uint32_t>(groups.size()));
  const std::optional<std::vector<Acl>> acls = co_await ReadSourceAcls(scope, &problems);
  if (acls) {
    reply.set_acls(static_cast<uint32_t>(acls->size()));
    co_await NoteMissingUsers(scope, *acls, &problems);
  }
  std::ranges::stable_sort(problems, std::greater<>(), &Problem::blocking);
  problems.resize(std::min(problems.size(), kMaxCheckProblems));
  for (const Problem& problem : problems) *reply.add_problems() = ToMessage(problem);
  co_return reply;
}

AsyncOr<pb::VerifyMirrorReply> VerifyPartition(MirrorScope& scope, TopicRef topic,
                                               const pb::VerifyMirrorRequest& request) {
  const MonoTime until = scope.local.Now() + kVerifySlice;
  const GroupId group = topic->partitions[request.partition()].group;
  const Offset to(request.to_offset());
  VARVE_CO_ASSIGN_OR_RETURN(const SourceRoute route,
                            co_await FindSourceRoute(scope, *topic, request.partition()));
  VARVE_CO_ASSIGN_OR_RETURN(const Offset start, co_await FindCommonStart(scope, group, route));
  Offset at = std::max(start, Offset(request.from_offset()));
  DigestRun here{{}, at};
  DigestRun source{{}, at};
  pb::VerifyMirrorReply reply;
  while (at < to && reply.difference().empty()) {
    if (source.next <= at) {
      VARVE_CO_ASSIGN_OR_RETURN(source, co_await ReadSourceDigests(scope, route, at));
    }
    if (source.next <= at) {
      // Retention may have overtaken the comparison; then the next call begins behind it.
      VARVE_CO_ASSIGN_OR_RETURN(const Offset later_start,
                                co_await FindCommonStart(scope, group, route));
      if (later_start <= at)
        reply.set_difference(StrCat("the source ends at offset ", at, ", before the copy"));
      break;
    }
    if (here.next <= at) {
      VARVE_CO_ASSIGN_OR_RETURN(here, co_await ReadLocalDigests(scope.local, group, at));
    }
    const Offset next = std::min({here.next, source.next, to});
    CompareRuns(here, source, at, next, IsCompacted(topic->config), &reply);
    at = next;
    if (scope.local.Now() >= until) break;
  }
  reply.set_next_offset(at.value());
  co_return reply;
}

}  // namespace varve::server::mirror
