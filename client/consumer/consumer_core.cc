#include "client/consumer/consumer_core.h"

#include <algorithm>
#include <charconv>
#include <exception>
#include <utility>

#include "client/core/blocking.h"
#include "client/core/metadata.h"
#include "client/core/records_access.h"
#include "client/core/status_mapping.h"
#include "common/base/redrive_topic.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

// The brokers know of a new partition one after another.
constexpr Nanos kUnknownPartitionPause = 500 * kMillisecond;
// As max.poll.records of Kafka's Java client. It leaves 120 ms a record in a transaction of 60 s.
constexpr size_t kDefaultMaxPollRecords = 500;

std::string MemberName(const ConsumerOptions& options, const std::string& client_id,
                       uint64_t session) {
  if (!options.member.empty()) return options.member;
  return client_id.substr(0, 200) + "-" + std::to_string(session);
}

uint64_t NewSession() { return std::max<uint64_t>(SystemRandom()->Next(), 1); }

TopicPartition PartitionOf(const Status& status) {
  const std::string number(status.Detail("partition"));
  return {std::string(status.Detail("topic")),
          number.empty() ? 0 : static_cast<uint32_t>(std::stoul(number))};
}

// Of LOG_DIVERGED, where the broker knows it; else -1.
int64_t DivergentOffset(const Status& status) {
  const std::string_view text = status.Detail("divergent_offset");
  int64_t offset = -1;
  std::from_chars(text.data(), text.data() + text.size(), offset);
  return offset;
}

}  // namespace

ConsumerCore::ConsumerCore(std::shared_ptr<ClientCore> core, ConsumerOptions options,
                           ReaderHooks hooks)
    : WeaklyHeld(std::move(core)),
      options_(std::move(options)),
      session_(NewSession()),
      member_name_(MemberName(options_, core_->options().client_id, session_)),
      reader_(std::make_shared<ReaderCore>(core_, options_.reader, std::move(hooks))),
      member_(ToNanos(options_.session_timeout)),
      heartbeats_(ToNanos(options_.session_timeout), ToNanos(options_.progress_timeout),
                  core_->Now()),
      unfinished_(ToNanos(options_.progress_timeout)),
      subscription_(options_.topics, options_.pattern),
      redelivery_(options_.redelivery) {}

void ConsumerCore::Start() {
  reader_->OnReady(IfAlive([](ConsumerCore& self) {
    std::lock_guard lock(self.mutex_);
    self.WakePollers();
    if (self.heartbeats_.has_callback()) self.Post([](ConsumerCore& core) { core.Deliver(); });
  }));
  reader_->Start();
  const auto on_trouble = [](ConsumerCore& self, const Status& trouble) {
    std::lock_guard lock(self.mutex_);
    self.trouble_ = trouble;
    if (!trouble.ok()) self.ready_.Set(true);
  };
  link_ = std::make_shared<CoordinatorLink>(core_, IfAlive(on_trouble));
  search_ = std::make_shared<StartSearch>(core_, link_, options_, weak_from_this());
  Post([](ConsumerCore& self) {
    self.SendBeat();
    if (self.options_.auto_commit) self.ArmAutoCommit();
    self.WatchTopics(0);
  });
}

void ConsumerCore::Changed() {
  SyncReader();
  CommitsChanged();
}

void ConsumerCore::CommitsChanged() {
  WakePollers();
  if (!std::exchange(work_posted_, true)) Post([](ConsumerCore& self) { self.Work(); });
}

void ConsumerCore::SyncReader() {
  const std::map<TopicPartition, ConsumerMember::Reading> wanted = member_.Readings();
  for (auto at = reading_.begin(); at != reading_.end();) {
    const auto still = wanted.find(at->first);
    if (still != wanted.end() && still->second.stay == at->second.stay) {
      ++at;
      continue;
    }
    reader_->Remove(at->first);
    at = reading_.erase(at);
  }
  Partitions pause, resume;
  for (const auto& [partition, reading] : wanted) {
    const auto [at, added] =
        reading_.emplace(partition, ConsumerMember::Reading{.stay = reading.stay});
    if (added)
      reader_->Add(partition, StartPosition::Offset(reading.from, reading.leader_epoch),
                   member_.TopicId(partition));
    if (std::exchange(at->second.paused, reading.paused) != reading.paused)
      (reading.paused ? pause : resume).push_back(partition);
  }
  // Neither can fail, because the reader has all of these partitions.
  if (!pause.empty()) (void)reader_->Pause(pause, true);
  if (!resume.empty()) (void)reader_->Pause(resume, false);
}

// --- Turns

Result<Records> ConsumerCore::Poll(std::chrono::milliseconds timeout) {
  if (turn_thread_.load() == std::this_thread::get_id())
    return Error(Reason::INVALID_REQUEST, "Poll cannot be called by a rebalance listener");
  if (Status status = core_->CheckCaller(); !status.ok()) return status;
  if (Status status = CheckNoLoop("Poll"); !status.ok()) return status;
  const std::shared_ptr<ConsumerCore> self = shared_from_this();  // a listener may drop the handle
  if (core_->executor().InExecutor()) timeout = std::chrono::milliseconds(0);
  Result<Records> records = TakeTurn(DeadlineAfter(timeout));
  reader_->BeforeReturn(records);
  return records;
}

Result<Records> ConsumerCore::TakeTurn(MonoTime deadline) {
  std::unique_lock turn(turn_mutex_, std::try_to_lock);
  // In slices, because a stop request cannot wake a thread that waits for a mutex.
  while (!turn.owns_lock()) {
    const Nanos left = deadline - core_->Now();
    if (StopRequested()) return Interrupted(RequestOutcome::kNotApplied);
    if (left <= 0) return Records();
    (void)turn.try_lock_for(std::chrono::nanoseconds(std::min(left, 50 * kMillisecond)));
  }
  Lock lock(mutex_);
  BeginTurn();
  std::optional<Result<Records>> out;
  while (!(out = Step(lock))) {
    // Not earlier, because only this turn has marked the records of the previous one as processed.
    ready_.Set(false);
    const bool woken = WaitFor(changed_, lock, deadline, [this] { return signalled_; });
    signalled_ = false;
    if (woken && !StopRequested()) continue;
    const Status trouble = StopRequested() ? Interrupted(RequestOutcome::kNotApplied) : Trouble();
    out = trouble.ok() ? Result<Records>(Records()) : trouble;
    break;
  }
  EndAsking();
  return *std::move(out);
}

void ConsumerCore::BeginAsking() {
  if (heartbeats_.BeginAsking(core_->Now())) member_.Distrust(core_->Now());
  if (heartbeats_.requested()) Changed();
}

void ConsumerCore::EndAsking() { heartbeats_.EndAsking(core_->Now()); }

void ConsumerCore::BeginTurn() {
  // Close has made the last commit. A later one could not be answered before the member leaves.
  if (lifecycle_.closing()) return;
  BeginAsking();
  if (options_.auto_commit) unfinished_.FinishAll();
  ReviewUnfinished();
  member_.Processed();
  if (const size_t rewound = member_.Rewind(); rewound > 0) {
    stats_.rewound += rewound;
    Changed();
  }
}

std::optional<Result<Records>> ConsumerCore::Step(Lock& lock, size_t most, bool rebalances) {
  while (true) {
    if (lifecycle_.closing() || reader_->callbacks().closed()) return Closed("consumer");
    if (const auto news = rebalances ? TakeNews() : ConsumerMember::News(); !news.empty()) {
      Tell(lock, news);
      continue;
    }
    if (!lifecycle_.active()) return lifecycle_.Check();
    if (!next_error_.ok()) return std::exchange(next_error_, Status());
    if (most == 0 || !member_.MayDeliver(core_->Now())) return std::nullopt;
    if (const std::optional<Status> error = TakeRangeError()) return *error;
    Result<Records> records = TakeRecords(most);
    if (records.ok()) {
      if (records->empty()) return std::nullopt;
      stats_.records += records->size();
      PlanRedelivery(*records);
      ReviewUnfinished();  // It starts the time for which these records may hold the commits.
      if (reminder_.OnRecords(core_->Now())) RemindOfCommit();
      return records;
    }
    if (const std::optional<Status> error = OnReadError(records.status())) return *error;
  }
}

Result<Records> ConsumerCore::TakeRecords(size_t most) {
  try {
    std::vector<ReaderPosition> reached;
    // Run and Transform choose the sizes of their polls.
    Result<Records> records =
        reader_->inbox().Take(&reached, most, loop_.running() ? SIZE_MAX : kDefaultMaxPollRecords);
    if (records.ok() && !loop_.running())
      unfinished_.Add(RecordsAccess::records(*records), member_);
    for (const ReaderPosition& at : reached)
      member_.Delivered(at.partition, at.next_offset, at.leader_epoch);
    return records;
  } catch (...) {
    // Memory has run out, and the reader may have passed records that the program will never get.
    for (const auto& [partition, reading] : std::exchange(reading_, {})) reader_->Remove(partition);
    Changed();
    throw;
  }
}

ConsumerMember::News ConsumerCore::TakeNews() {
  ConsumerMember::News news = member_.TakeNews(loop_.running());
  stats_.lost += news.lost.size();
  stats_.revoked += news.revoked.size();
  stats_.assigned += news.assigned.size();
  if (unannounced_.empty()) return news;
  std::set<TopicPartition> again(unannounced_.begin(), unannounced_.end());
  unannounced_.clear();
  for (const TopicPartition& partition : news.assigned) again.erase(partition);
  for (const PartitionOffset& owned : member_.Owned())
    if (again.contains(owned.partition)) news.assigned.push_back(owned.partition);
  return news;
}

void ConsumerCore::Tell(Lock& lock, const ConsumerMember::News& news) {
  EndAsking();
  lock.unlock();
  turn_thread_ = std::this_thread::get_id();
  std::exception_ptr thrown;
  const auto call = [&](const auto& listener, const Partitions& all) {
    const Partitions partitions = WithoutRedrives(all);
    if (partitions.empty() || !listener) return true;
    const CallbackGate::Pass pass(reader_->callbacks());
    try {
      if (pass) listener(partitions);
      return true;
    } catch (...) {
      if (thrown)
        core_->RunCallback("a rebalance listener", [] { throw; });  // only one can leave Poll
      else
        thrown = std::current_exception();
      return false;
    }
  };
  call(options_.listener.lost, news.lost);
  const bool revoked = call(options_.listener.revoked, news.revoked);
  const bool assigned = call(options_.listener.assigned, news.assigned);
  turn_thread_ = std::thread::id();
  lock.lock();
  BeginAsking();
  if (!assigned) unannounced_ = news.assigned;
  if (commits_by_itself() && revoked && !news.revoked.empty() && !lifecycle_.closing())
    member_.CommitProcessed();
  member_.Release(news.revoked);
  Changed();
  if (!thrown) return;
  EndAsking();
  std::rethrow_exception(thrown);
}

// What the application is to hear; nullopt: nothing.
std::optional<Status> ConsumerCore::OnReadError(const Status& status) {
  if (HasReason(status, Reason::FOREIGN_CLUSTER)) {
    // Without the partition's name, because the error ends the whole consumer.
    Resign(Error(Reason::FOREIGN_CLUSTER, status.message()));
    return std::nullopt;
  }
  const TopicPartition partition = PartitionOf(status);
  const auto at = reading_.find(partition);
  if (at == reading_.end()) return std::nullopt;  // it was of a partition that is gone
  // The coordinator knows that it exists, or will take it away.
  if (HasReason(status, Reason::UNKNOWN_TOPIC, Reason::UNKNOWN_PARTITION)) {
    reader_->Remove(partition);
    reading_.erase(at);
    After(kUnknownPartitionPause, [](ConsumerCore& self) {
      std::lock_guard lock(self.mutex_);
      self.Changed();
    });
    return std::nullopt;
  }
  if (HasReason(status, Reason::OFFSET_OUT_OF_RANGE)) {
    const Search search{partition, at->second.stay, std::nullopt, member_.TopicId(partition)};
    Post([search, status](ConsumerCore& self) { self.FindLogStart(search, status); });
    return std::nullopt;
  }
  // What the log holds from there on, nobody has processed.
  int64_t offset = DivergentOffset(status);
  if (offset >= 0) {
    // Going back is a seek, which would pass the unfinished records below it.
    for (const MemberPosition& first : unfinished_.Review(member_, core_->Now()))
      if (first.partition == partition) offset = std::min(offset, first.offset);
    member_.GoBack(partition, offset);
    Changed();
  }
  return ReportPartitionError(status, offset);
}

// The position moves only now, so that no commit passes a gap of which the program has not heard.
std::optional<Status> ConsumerCore::TakeRangeError() {
  while (!range_errors_.empty()) {
    const auto [search, error, log_start] = std::move(range_errors_.front());
    range_errors_.pop_front();
    const auto readings = member_.Readings();
    const auto at = readings.find(search.partition);
    if (at == readings.end() || !member_.Wants(search)) continue;
    if (log_start.value <= at->second.from) return ReportPartitionError(error, -1);
    member_.SkipTo(search.partition, log_start);
    Changed();
    return ReportPartitionError(error, log_start.value);
  }
  return std::nullopt;
}

Status ConsumerCore::ReportPartitionError(const Status& error, int64_t resume_offset) {
  const std::string partition = DescribePartition(PartitionOf(error));
  const std::string group = QuoteText(options_.group);
  if (resume_offset < 0) {
    core_->ReportProblem(
        StrCat("group ", group, " has stopped reading ", partition, ": ", error.message()));
    return error;
  }
  core_->ReportProblem(StrCat("group ", group, " has lost records of ", partition,
                              ", and continues at offset ", resume_offset, ": ", error.message()));
  return WithAdvice(WithDetails(error, {{"resume_offset", std::to_string(resume_offset)}}),
                    "The next Poll continues after the gap.");
}

// What a test wants to see again.
void ConsumerCore::PlanRedelivery(const Records& records) {
  if (!redelivery_.enabled()) return;
  for (const ReadRecord& record : records) {
    const TopicPartition partition{std::string(record.topic), record.partition};
    if (redelivery_.Choose(partition, record.offset)) member_.PlanRewind(partition);
  }
}

// While the member reads, it need not know that nobody coordinates.
Status ConsumerCore::Trouble() const {
  if (search_trouble_ && member_.Wants(search_trouble_->first)) return search_trouble_->second;
  const bool idle =
      std::ranges::all_of(reading_, [](const auto& one) { return one.second.paused; });
  if (idle || !member_.MayDeliver(core_->Now())) return trouble_;
  return reader_->inbox().trouble();
}

// --- What the application asks for

Status ConsumerCore::NotAssignedToMember(Reason reason, const TopicPartition& partition) {
  return Error(reason, "partition ", partition.partition, " of topic \"", partition.topic,
               "\" is not assigned to this member");
}

Status ConsumerCore::Seek(const TopicPartition& partition, StartPosition to,
                          const std::string& topic_id) {
  std::lock_guard lock(mutex_);
  const std::string current = member_.TopicId(partition);
  if (!topic_id.empty() && !current.empty() && topic_id != current)
    return TopicReplaced(partition.topic);
  if (!member_.Seek(partition, to)) return NotAssignedToMember(Reason::INVALID_REQUEST, partition);
  Changed();
  return {};
}

Status ConsumerCore::Pause(const Partitions& partitions, bool paused) {
  std::lock_guard lock(mutex_);
  Status status;
  for (const TopicPartition& partition : partitions) {
    if (!member_.Pause(partition, paused) && status.ok())
      status = NotAssignedToMember(Reason::INVALID_REQUEST, partition);
  }
  Changed();
  return status;
}

std::vector<PartitionOffset> ConsumerCore::assignment() const {
  std::lock_guard lock(mutex_);
  std::vector<PartitionOffset> owned = member_.Owned();
  std::erase_if(owned,
                [](const PartitionOffset& one) { return IsRedriveTopic(one.partition.topic); });
  return owned;
}

bool ConsumerCore::settled() const {
  std::lock_guard lock(mutex_);
  return member_.IsSettled() && !subscription_.pending() && unannounced_.empty();
}

ConsumerStats ConsumerCore::stats() const {
  std::lock_guard lock(mutex_);
  return stats_;
}

}  // namespace varve::client
