#include "server/mirror/verification.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "server/cluster/topic_settings.h"
#include "server/controller/entity_key.h"
#include "server/mirror/partition_copy.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kVerifySlice = 3 * kSecond;
constexpr size_t kVerifyReadBytes = limits::kMiB;
constexpr size_t kMaxDigests = 200'000;
constexpr size_t kMaxVerifications = 4;
constexpr Nanos kVerificationPatience = 60 * kSecond;
constexpr int kMaxEmptyFetches = 10;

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
  // A compacted log may end in offsets for which no fetch returns a batch.
  std::optional<Offset> gap_end;
  for (int attempt = 0; attempt < kMaxEmptyFetches; ++attempt) {
    VARVE_CO_ASSIGN_OR_RETURN(
        FetchedPartitions fetched,
        co_await scope.source.Fetch(asked, kVerifyReadBytes, 100 * kMillisecond));
    const FetchedPartition& partition = fetched[route.name];
    if (!gap_end) gap_end = std::max(partition.last_stable, from);
    if (partition.error != kafka::ErrorCode::NONE || partition.throttled ||
        !partition.records.bytes.empty())
      gap_end = from;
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
  DigestRun nothing{{}, gap_end.value_or(from)};
  co_return nothing;
}

// Compares the records in [from, to), and stops at the first difference. `keys` is null unless the
// topic is compacted.
void CompareRuns(const DigestRun& here, const DigestRun& source, Offset from, Offset to,
                 KeyComparison* keys, pb::VerifyMirrorReply* reply) {
  auto ours = std::ranges::lower_bound(here.records, from, {}, &RecordDigest::offset);
  auto theirs = std::ranges::lower_bound(source.records, from, {}, &RecordDigest::offset);
  for (;;) {
    const Offset our_next = ours == here.records.end() ? to : ours->offset;
    const Offset their_next = theirs == source.records.end() ? to : theirs->offset;
    const Offset at = std::min(our_next, their_next);
    if (at >= to) return;
    if (our_next == their_next) {
      if (keys != nullptr) keys->Add(&*ours, &*theirs);
      if ((ours++)->digest != (theirs++)->digest)
        return reply->set_difference(StrCat("the records at offset ", at, " differ"));
      reply->set_records(reply->records() + 1);
      continue;
    }
    if (keys == nullptr)
      return reply->set_difference(
          StrCat("only the ", at == our_next ? "copy" : "source", " has a record at offset ", at));
    reply->set_compacted(reply->compacted() + 1);
    keys->Add(at == our_next ? &*ours : nullptr, at == our_next ? nullptr : &*theirs);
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

// Compares from `from` on until `to`, a difference, or the time `until`.
AsyncOr<pb::VerifyMirrorReply> CompareSlice(MirrorScope& scope, GroupId group,
                                            const SourceRoute& route, Offset from, Offset to,
                                            MonoTime until, KeyComparison* keys) {
  VARVE_CO_ASSIGN_OR_RETURN(const Offset start, co_await FindCommonStart(scope, group, route));
  Offset at = std::max(start, from);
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
    CompareRuns(here, source, at, next, keys, &reply);
    at = next;
    if (scope.local.Now() >= until) break;
  }
  reply.set_next_offset(at.value());
  co_return reply;
}

// A key that the source has written again behind the compared offsets may have lost any record.
Async<absl::Status> ReadLaterKeys(MirrorScope& scope, const SourceRoute& route,
                                  Verification& state) {
  if (!state.source_end) {
    const std::vector<SourceRoute> routes = {route};
    const SourceOffsets ends =
        co_await scope.source.ListOffsets(routes, SourceClient::Bound::kHighWatermark);
    VARVE_CO_RETURN_IF_ERROR(ends.status);
    state.source_end = ends.offsets.at(route.name);
    co_return absl::OkStatus();
  }
  VARVE_CO_ASSIGN_OR_RETURN(const DigestRun run,
                            co_await ReadSourceDigests(scope, route, state.at));
  for (const RecordDigest& record : run.records) state.keys.Supersede(record);
  // Nothing follows an open transaction, and no compaction has seen it.
  state.at = run.next > state.at ? run.next : *state.source_end;
  co_return absl::OkStatus();
}

Async<absl::Status> CompareKeys(MirrorScope& scope, const SourceRoute& route, MonoTime until,
                                Verification& state) {
  pb::VerifyMirrorReply& totals = state.totals;
  do {
    if (state.at < state.to) {
      VARVE_CO_ASSIGN_OR_RETURN(
          const pb::VerifyMirrorReply slice,
          co_await CompareSlice(scope, state.group, route, state.at, state.to, until, &state.keys));
      state.at = Offset(slice.next_offset());
      totals.set_difference(slice.difference());
      if (!state.first_pass) continue;
      totals.set_records(totals.records() + slice.records());
      totals.set_compacted(totals.compacted() + slice.compacted());
    } else if (state.keys.wants_later_records() &&
               (!state.source_end || state.at < *state.source_end)) {
      VARVE_CO_RETURN_IF_ERROR(co_await ReadLaterKeys(scope, route, state));
    } else {
      totals.set_difference(state.keys.EndPass());
      state.at = Offset{0};
      state.source_end.reset();
      state.first_pass = false;
    }
  } while (!state.keys.done() && totals.difference().empty() && scope.local.Now() < until);
  co_return absl::OkStatus();
}

Async<absl::Status> DismissDoubts(LocalCluster& local, TopicRef topic, uint32_t partition,
                                  Offset to) {
  for (const stored::MirrorFault& fault : topic->mirror->faults()) {
    if (fault.partition() != partition || !IsDoubt(fault.code())) continue;
    stored::MirrorCall call = CallOf(stored::MirrorCall::KIND_FAULT);
    call.set_topic_id(StoredId(topic->id));
    *call.mutable_fault() = fault;
    call.mutable_fault()->set_accepted(true);
    call.mutable_fault()->set_end_offset(to.value());
    VARVE_CO_RETURN_IF_ERROR(co_await local.CallAndCatchUp(call));
  }
  co_return absl::OkStatus();
}

}  // namespace

AsyncOr<pb::VerifyMirrorReply> VerifyPartition(MirrorScope& scope, TopicRef topic,
                                               const pb::VerifyMirrorRequest& request,
                                               std::list<Verification>* unfinished) {
  const MonoTime now = scope.local.Now();
  const GroupId group = topic->partitions[request.partition()].group;
  const Offset to(request.to_offset());
  VARVE_CO_ASSIGN_OR_RETURN(const SourceRoute route,
                            co_await FindSourceRoute(scope, *topic, request.partition()));
  // A doubt remains when the source turns compaction off, and only the keys can dismiss it.
  const bool in_doubt = std::ranges::any_of(topic->mirror->faults(), [&](const auto& fault) {
    return fault.partition() == request.partition() && IsDoubt(fault.code());
  });
  if (!IsCompacted(topic->config) && !in_doubt)
    co_return co_await CompareSlice(scope, group, route, Offset(request.from_offset()), to,
                                    now + kVerifySlice, nullptr);
  unfinished->remove_if(
      [now](const Verification& one) { return now - one.used > kVerificationPatience; });
  // A call that fails drops the state, so the next one begins again.
  std::list<Verification> taken;
  const auto former = std::ranges::find_if(
      *unfinished, [&](const Verification& one) { return one.group == group && one.to == to; });
  if (former != unfinished->end()) {
    taken.splice(taken.end(), *unfinished, former);
  } else if (unfinished->size() < kMaxVerifications) {
    taken.push_back({group, to, now});
  } else {
    co_return MakeError(Reason::OVERLOADED, kMaxVerifications,
                        " compacted partitions are being verified");
  }
  Verification& state = taken.front();
  VARVE_CO_RETURN_IF_ERROR(co_await CompareKeys(scope, route, now + kVerifySlice, state));
  if (!state.keys.done() && state.totals.difference().empty()) {
    pb::VerifyMirrorReply progress;
    progress.set_next_offset((state.first_pass && state.at < to ? state.at : to - 1).value());
    state.used = scope.local.Now();
    unfinished->splice(unfinished->end(), taken);
    co_return progress;
  }
  if (state.totals.difference().empty())
    VARVE_CO_RETURN_IF_ERROR(co_await DismissDoubts(scope.local, topic, request.partition(), to));
  state.totals.set_next_offset(to.value());
  co_return state.totals;
}

}  // namespace varve::server::mirror
