#include "server/mirror/partition_copy.h"

#include <algorithm>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/entity_key.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kResponsesInFlight = 2;
constexpr size_t kLeastPartitionBytes = 64 * limits::kKiB;
constexpr size_t kMostPartitionBytes = 4 * limits::kMiB;
// The shard proposes the batches of a response in one task.
constexpr size_t kBatchesPerResponse = 1'000;
constexpr size_t kProbeBytes = 64 * limits::kKiB;
constexpr Nanos kCopyRetry = 100 * kMillisecond;
constexpr Nanos kSlowCopyRetry = kSecond;
// A leader change on either side passes within this time, and is not reported.
constexpr Nanos kTroublePatience = 5 * kSecond;
// A copy that was complete at a response this recent has no lag.
constexpr Nanos kFreshResponse = 2 * kSecond;
// A transaction that stays open for longer counts as lag. It is Kafka's default timeout.
constexpr Nanos kTransactionPatience = 60 * kSecond;
constexpr int kMaxUselessResponses = 50;
constexpr Nanos kStarvedAfter = kSecond;
constexpr int kEmptyFetchesOfAGap = 10;
constexpr int kFaultAttempts = 30;
// An empty partition of this age has had the time to copy what the source has deleted since.
constexpr int64_t kLongestFirstStartMs = 600'000;

// Kafka Streams deletes the records of such a topic as soon as it has processed them.
bool IsPurgedByStreams(const TopicEntry& topic) {
  return topic.name.ends_with("-repartition") && !IsCompacted(topic.config) &&
         EffectiveSetting("retention.ms", topic.config) == kUnlimited;
}

}  // namespace

std::optional<Problem> CheckSameTopic(const TopicEntry& topic, const SourceMetadata& metadata) {
  const auto at = metadata.topics.find(topic.name);
  if (at == metadata.topics.end() ||
      at->second.error == kafka::ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    return Problem{kSourceDeleted, "the source no longer shows the topic", topic.name};
  const SourceTopic& source = at->second;
  if (source.error != kafka::ErrorCode::NONE)
    return Problem{kSourceUnavailable,
                   "the source describes the topic with " + DescribeSourceError(source.error),
                   topic.name};
  const std::string& id = topic.mirror->source_topic_id();
  if ((id != StoredId(TopicId{}) && !source.id.empty() && id != StoredId(source.id)) ||
      source.partitions.size() < topic.partitions.size())
    return Problem{kSourceRecreated, "the topic was deleted and created again at the source",
                   topic.name};
  return std::nullopt;
}

PartitionCopy::PartitionCopy(LocalCluster& local, TopicRef topic, PartitionId partition, Term term,
                             uint64_t& copied_bytes)
    : local_(local),
      topic_(std::move(topic)),
      name_(topic_->name, partition.value()),
      group_(topic_->partitions[partition.value()].group),
      term_(term),
      copied_bytes_(copied_bytes),
      caught_up_(local.Now()) {
  Restart();
}

// --- The position

void PartitionCopy::Restart() {
  position_.reset();
  answered_.reset();
  if (!reading_.running()) reading_ = ReadPosition();
}

Job PartitionCopy::ReadPosition() {
  for (;;) {
    if (local_trouble_) co_await Sleep(local_.runtime(), kCopyRetry);
    const absl::Status status = co_await TryReadPosition();
    if (position_) co_return;
    if (!status.ok())
      NoteTrouble(&local_trouble_,
                  {kCopyFailed, StrCat("the log here cannot be read: ", MessageOf(status))});
    co_await Sleep(local_.runtime(), 10 * kMillisecond);
  }
}

// Leaves the position unknown while appends are in flight.
Async<absl::Status> PartitionCopy::TryReadPosition() {
  if (bytes_in_flight_ > 0) co_return absl::OkStatus();
  VARVE_CO_ASSIGN_OR_RETURN(const LocalLog log, co_await local_.Bounds(group_, term_));
  log_ = log;
  if (log.committed != log.appended) co_return absl::OkStatus();
  VARVE_CO_ASSIGN_OR_RETURN(const FoundRecord last,
                            co_await FindLastRecord(log.start, log.committed));
  CopyPosition position{log.committed, log.committed};
  const WallTime now = local_.runtime().clock.Wall();
  if (last) {
    position.fetch = last->digest.offset;
    position.last_record = last->digest;
  }
  // An earlier leader may have lagged when it appended the last record, so that record's own time
  // counts too. No key was copied before the partition existed.
  const WallTime created = topic_->partitions[name_.second].created;
  const WallTime complete =
      last ? std::max(created, std::min(last->appended, last->digest.timestamp)) : now;
  if (!complete_at_) complete_at_ = local_.Now() - (now - complete) * kMillisecond;
  begun_ = begun_ || log.committed > Offset{0} || now - created > kLongestFirstStartMs;
  first_position_ = position_ = position;
  co_return absl::OkStatus();
}

// A record at `from` or later: the last one of the first read that has any.
AsyncOr<PartitionCopy::FoundRecord> PartitionCopy::FindRecordFrom(Offset from, Offset end) {
  for (Offset at = from; at < end;) {
    VARVE_CO_ASSIGN_OR_RETURN(const ReadOutcome read,
                              co_await local_.Read(group_, at, kProbeBytes));
    const std::function<absl::StatusOr<FoundRecord>()> find =
        [read, from, end]() -> absl::StatusOr<FoundRecord> {
      std::vector<RecordDigest> digests;
      for (auto entry = read.entries.rbegin(); entry != read.entries.rend(); ++entry) {
        VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch,
                               RecordBatchView::Parse(entry->payload()));
        VARVE_RETURN_IF_ERROR(AddDigests(batch, from, end, &digests));
        if (!digests.empty()) return LastRecord{digests.back(), entry->header.append_time};
      }
      return std::nullopt;
    };
    VARVE_CO_ASSIGN_OR_RETURN(const FoundRecord found, co_await local_.OnWorker(find));
    if (found) co_return found;
    if (read.next_offset <= at)
      co_return MakeError(Reason::INTERNAL, "a read at offset ", at, " returned nothing");
    at = read.next_offset;
  }
  co_return FoundRecord();
}

// The log may end with a wide gap, so the search steps back in growing strides, and then bisects.
AsyncOr<PartitionCopy::FoundRecord> PartitionCopy::FindLastRecord(Offset start, Offset end) {
  FoundRecord last;
  int64_t stride = 1;
  while (start < end) {
    const Offset probe = end - std::min(stride, (end - start + 1) / 2);
    VARVE_CO_ASSIGN_OR_RETURN(const FoundRecord found, co_await FindRecordFrom(probe, end));
    if (found) {
      last = found;
      start = found->digest.offset + 1;
    } else {
      end = probe;
      stride = std::min(stride, INT64_MAX / 4) * 4;
    }
  }
  co_return last;
}

// --- The route

const stored::MirrorFault* PartitionCopy::FindFault(std::string_view code) const {
  for (const stored::MirrorFault& fault : topic_->mirror->faults())
    if (fault.partition() == name_.second && fault.code() == code) return &fault;
  return nullptr;
}

bool PartitionCopy::stopped() const {
  return unstored_fault_ ||
         std::ranges::any_of(topic_->mirror->faults(), [this](const stored::MirrorFault& fault) {
           return fault.partition() == name_.second && !fault.accepted() && !IsDoubt(fault.code());
         });
}

bool PartitionCopy::WantsRoute() const {
  return !route_ && confirmed_ && local_.Now() >= retry_at_ && !stopped();
}

void PartitionCopy::Route(const SourceMetadata& metadata) {
  if (std::optional<Problem> problem = CheckSameTopic(*topic_, metadata))
    return Interrupt(std::move(problem));
  const SourceRoute& route = metadata.topics.at(name_.first).partitions[name_.second];
  if (route.address.empty())
    return Interrupt(Problem{kSourceUnavailable, "the partition has no leader at the source"});
  route_ = route;
}

const SourceRoute* PartitionCopy::route() const {
  return route_ && !stopped() ? &*route_ : nullptr;
}

std::optional<FetchFrom> PartitionCopy::NextFetch() const {
  if (route() == nullptr || !position_ || storing_doubt_.running() ||
      bytes_in_flight_ >= kResponsesInFlight * fetch_bytes_)
    return std::nullopt;
  return FetchFrom{*route_, position_->fetch, fetch_bytes_};
}

void PartitionCopy::NoteTrouble(std::optional<Trouble>* trouble, Problem problem) const {
  *trouble = Trouble{std::move(problem), *trouble ? (*trouble)->since : local_.Now()};
}

void PartitionCopy::Interrupt(std::optional<Problem> problem) {
  route_.reset();
  answered_.reset();
  empty_fetches_.reset();
  if (problem) {
    NoteTrouble(&source_trouble_, *std::move(problem));
    const bool lasts = local_.Now() - source_trouble_->since > kTroublePatience;
    retry_at_ = local_.Now() + (lasts ? kSlowCopyRetry : kCopyRetry);
  } else {
    source_trouble_.reset();
  }
  if (position_ && position_->end == first_position_->end) {
    position_ = first_position_;
  } else {
    Restart();
  }
}

// --- Responses

bool PartitionCopy::IsCurrent(const FetchFrom& asked) const {
  return route_ && position_ && position_->fetch == asked.offset;
}

Job PartitionCopy::Take(FetchFrom asked, FetchedPartition fetched, bool alone) {
  if (!IsCurrent(asked)) co_return;
  const Offset end = position_->end;
  // An emptied copy has no record to compare. Its start once was the source's.
  if (log_->start == end && fetched.log_start >= Offset{0} && fetched.log_start < end) {
    Stop({kSourceTruncated, StrCat("the source's log start has gone back from offset ", end, " to ",
                                   fetched.log_start, ", so it may have replaced its log")});
    co_return;
  }
  position_->compacted = IsCompacted(topic_->config);
  if (ShowsFinalGap(fetched, alone)) {
    if (!ApplyUnlessInDoubt(CopyFinalGap(*position_, fetched.last_stable), fetched.last_stable))
      co_return;
  } else if (!fetched.records.bytes.empty()) {
    const std::function<absl::StatusOr<CopyStep>()> copy =
        [records = fetched.records, from = *position_] { return CopyBatches(records, from); };
    absl::StatusOr<CopyStep> step = co_await local_.OnWorker(copy);
    if (!IsCurrent(asked) || position_->end != end || !step.ok()) co_return;
    const bool useless = step->next.fetch == asked.offset;
    useless_responses_ = useless ? useless_responses_ + (alone ? 1 : 0) : 0;
    if (!step->problem && useless_responses_ > kMaxUselessResponses)
      step->problem = {kSourceInvalid,
                       StrCat("the source keeps sending no whole batch for offset ", asked.offset)};
    AdaptFetchBytes(fetched.records.bytes.size(), *step);
    if (!ApplyUnlessInDoubt(*std::move(step), fetched.last_stable)) co_return;
  }
  begun_ = true;
  NoteSourceBounds(fetched);
}

bool PartitionCopy::starved() const {
  return empty_fetches_ && local_.Now() - empty_fetches_->since >= kStarvedAfter;
}

// Redpanda and older versions of Kafka return no batch for the last offsets of a log if compaction
// has removed their records. An empty answer counts only if nothing else explains it: not a full
// response, a quota, or a slow read from Kafka's tiered storage, which has no compacted topics.
bool PartitionCopy::ShowsFinalGap(const FetchedPartition& fetched, bool alone) {
  const Offset to = fetched.last_stable;
  if (!fetched.records.bytes.empty() || !position_->compacted || to <= position_->fetch ||
      to < position_->end || (position_->in_gap && to == position_->end)) {
    empty_fetches_.reset();
    return false;
  }
  if (!empty_fetches_ || empty_fetches_->to != to) empty_fetches_ = {to, local_.Now()};
  if (starved() && alone && !fetched.throttled) ++empty_fetches_->conclusive;
  return empty_fetches_->conclusive >= kEmptyFetchesOfAGap;
}

// The append would remove the evidence, so a doubt is stored first and the fetch repeated.
bool PartitionCopy::ApplyUnlessInDoubt(CopyStep step, Offset last_stable) {
  if (std::optional<Problem> doubt = FindNewDoubt(step)) {
    storing_doubt_ = StoreFault(*std::move(doubt), std::max(last_stable, step.next.end));
    return false;
  }
  Apply(std::move(step));
  return route_ && position_;
}

void PartitionCopy::AdaptFetchBytes(size_t received, const CopyStep& step) {
  const size_t fitting = received * kBatchesPerResponse / std::max<size_t>(step.batches.size(), 1);
  fetch_bytes_ = std::clamp(fitting, kLeastPartitionBytes, kMostPartitionBytes);
}

void PartitionCopy::NoteSourceBounds(const FetchedPartition& fetched) {
  source_end_ = fetched.records.high_watermark;
  // The high watermark of a new Kafka leader may lag for a moment.
  if (source_end_ < position_->end)
    return NoteTrouble(&source_trouble_,
                       {kSourceTruncated, StrCat("the source ends at offset ", source_end_,
                                                 ", and the copy at ", position_->end)});
  source_trouble_.reset();
  if (!position_->checked() && !position_->in_gap) return;
  if (source_end_ == log_->committed) local_trouble_.reset();
  answered_ = local_.Now();
  source_stable_ = fetched.last_stable;
  if (source_stable_ >= source_end_) {
    held_.reset();
  } else if (!held_ || held_->first != source_stable_) {
    held_.emplace(source_stable_, *answered_);
  }
  if (!goal_) goal_.emplace(source_stable_, *answered_);
  NoteProgress();
  const Offset start = std::min(fetched.log_start, log_->committed);
  if (start > log_->start && !trimming_.running()) trimming_ = Trim(start);
}

void PartitionCopy::NoteProgress() {
  if (!goal_ || log_->committed < goal_->first) return;
  complete_at_ = caught_up_ = goal_->second;
  goal_.reset();
}

// Until the promotion, `promoted_ends` has the source's ends at the creation of the topic here.
// Whatever the source has taken since then must be copied.
bool PartitionCopy::PrecedesMirror(Offset source_start) const {
  const auto& ends = topic_->mirror->promoted_ends();
  const auto number = static_cast<int>(name_.second);
  return number < ends.size() && source_start <= Offset(ends[number]);
}

void PartitionCopy::TakeOutOfRange(const FetchFrom& asked, Offset source_start) {
  if (!IsCurrent(asked)) return;
  const Offset end = position_->end;
  if (source_start <= asked.offset)
    return Stop({kSourceTruncated, StrCat("the source no longer reaches offset ", asked.offset,
                                          ", and the copy ends at ", end)});
  if (source_start <= end) {
    position_->fetch = source_start;
    position_->last_record.reset();
    return;
  }
  const stored::MirrorFault* missed = FindFault(kRecordsMissed);
  if (IsPurgedByStreams(*topic_) ||
      (missed != nullptr && missed->accepted() && Offset(missed->end_offset()) == end))
    return Apply(CopyGap(*position_, source_start));
  Problem problem{kRecordsMissed, StrCat("the source deleted offsets ", end, " to ",
                                         source_start - 1, " before they were copied")};
  if (!PrecedesMirror(source_start)) return Stop(std::move(problem));
  // The first copy begins with the records that expire next, so retention often overtakes it.
  problem.blocking = false;
  if (begun_) overtaken_ = std::move(problem);
  Apply(CopyGap(*position_, source_start));
}

// --- The local log

void PartitionCopy::Apply(CopyStep step) {
  position_ = step.next;
  appends_.remove_if([](const Job& append) { return !append.running(); });
  if (!step.batches.empty()) appends_.push_back(Append(std::move(step.batches), step.next.end));
  if (step.problem) Stop(*std::move(step.problem));
}

Job PartitionCopy::Append(std::vector<CopiedBatch> batches, Offset end) {
  size_t bytes = 0;
  for (const CopiedBatch& batch : batches) bytes += batch.frame.payload_bytes();
  bytes_in_flight_ += bytes;
  const Async<absl::Status> appended = local_.Append(group_, term_, std::move(batches));
  const absl::Status status = co_await appended;
  bytes_in_flight_ -= bytes;
  if (status.ok()) {
    copied_bytes_ += bytes;
    log_->committed = std::max(log_->committed, end);
    local_trouble_.reset();
    NoteProgress();
  } else if (position_) {
    NoteTrouble(&local_trouble_,
                {kCopyFailed, StrCat("the log here refuses records: ", MessageOf(status))});
    Restart();
  }
}

// The next response repeats a trim that fails.
Job PartitionCopy::Trim(Offset before) {
  const absl::StatusOr<Offset> start = co_await local_.Trim(group_, before);
  if (start.ok()) log_->start = std::max(*start, before);
}

// --- Problems

bool PartitionCopy::HasFault(std::string_view code, Offset end) const {
  const stored::MirrorFault* fault = FindFault(code);
  return fault != nullptr && !fault->accepted() && Offset(fault->end_offset()) >= end;
}

std::optional<Problem> PartitionCopy::FindNewDoubt(const CopyStep& step) const {
  if (!position_->compacted || step.problem || position_->end == Offset{0} ||
      topic_->mirror->faults_size() >= kMaxTopicFaults)
    return std::nullopt;
  if (step.unconfirmed && !HasFault(kSourceUnconfirmed, step.next.end))
    return Warning(kSourceUnconfirmed,
                   "compaction has removed the record that would show whether the source has "
                   "replaced its log; 'varve mirror verify' decides it");
  // The source has removed records that the copy never saw. If the copy has lagged for long enough,
  // one of them may have been the tombstone of a key that the copy has.
  if (step.has_holes && !HasFault(kTombstonesMissed, step.next.end) &&
      (local_.Now() - *complete_at_) / kMillisecond >
          EffectiveSetting("delete.retention.ms", topic_->config))
    return Warning(kTombstonesMissed,
                   "the copy lagged by more than delete.retention.ms, so it may keep deleted keys; "
                   "'varve mirror verify' decides it");
  return std::nullopt;
}

void PartitionCopy::Stop(Problem problem) {
  useless_responses_ = 0;
  unstored_fault_ = problem;
  storing_fault_ = StoreFault(std::move(problem), position_->end);
  Interrupt(std::nullopt);
}

// The source may later delete the evidence, so the metadata keeps the fault for every later leader.
Job PartitionCopy::StoreFault(Problem problem, Offset end) {
  stored::MirrorCall call = CallOf(stored::MirrorCall::KIND_FAULT);
  call.set_topic_id(StoredId(topic_->id));
  stored::MirrorFault& fault = *call.mutable_fault();
  fault.set_partition(name_.second);
  fault.set_code(std::string(problem.code));
  fault.set_message(ToMessage(problem).message());
  fault.set_end_offset(end.value());
  for (int attempt = 0; attempt < kFaultAttempts; ++attempt) {
    const absl::Status status = co_await local_.CallAndCatchUp(call);
    if (TopicRef topic = local_.catalogue().FindById(topic_->id); topic && topic->mirrored)
      topic_ = std::move(topic);
    if (status.ok() && FindFault(problem.code) != nullptr) break;
    co_await Sleep(local_.runtime(), kSlowCopyRetry);
  }
  if (problem.blocking) unstored_fault_.reset();
}

void PartitionCopy::Describe(pb::Mirror* out) const {
  const MonoTime now = local_.Now();
  const auto add_problem = [&](const Problem& problem) {
    pb::MirrorProblem& added = *out->add_problems() = ToMessage(problem);
    added.set_topic(name_.first);
    added.set_partition(name_.second);
  };
  if (unstored_fault_) add_problem(*unstored_fault_);
  if (overtaken_) add_problem(*overtaken_);
  for (const stored::MirrorFault& fault : topic_->mirror->faults())
    if (fault.partition() == name_.second && !fault.accepted() && !unstored_fault_)
      add_problem({fault.code(), fault.message(), {}, !IsDoubt(fault.code())});
  const std::optional<Trouble>& trouble =
      local_trouble_ && !source_trouble_ ? local_trouble_ : source_trouble_;
  if (trouble && now - trouble->since >= kTroublePatience && !stopped())
    add_problem(trouble->problem);
  if (!log_) return;
  pb::MirrorPartition& partition = *out->add_partitions();
  partition.set_topic(name_.first);
  partition.set_partition(name_.second);
  partition.set_node(local_.self().value());
  partition.set_leader_epoch(term_.value());
  partition.set_start_offset(log_->start.value());
  partition.set_end_offset(log_->committed.value());
  partition.set_source_end_offset(source_end_.value());
  partition.set_checked(answered_ && !source_trouble_);
  const bool complete =
      answered_ && now - *answered_ < kFreshResponse && log_->committed >= source_stable_;
  Nanos lag = complete ? 0 : now - caught_up_;
  // Other producers' acknowledged records wait behind the transaction.
  if (held_ && log_->committed >= held_->first && now - held_->second > kTransactionPatience) {
    lag = std::max(lag, now - held_->second);
    add_problem(
        Warning(kTransactionOpen,
                StrCat("a transaction at offset ", held_->first,
                       " has been open at the source for over a minute, and holds up the copy")));
  }
  partition.set_lag_ms(lag / kMillisecond);
}

}  // namespace varve::server::mirror
