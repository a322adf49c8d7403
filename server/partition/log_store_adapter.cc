#include "server/partition/log_store_adapter.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/api/defect.h"

namespace varve::server {

LogStoreAdapter::LogStoreAdapter(storage::PartitionLog& log, storage::DataDirectory& directory,
                                 Executor& shard, RecoveryPace* pace, ReplicationThrottle* throttle)
    : log_(log), directory_(directory), shard_(shard), pace_(pace), throttle_(throttle) {}

void LogStoreAdapter::Write(LogWrite write, Done done) {
  Submit({std::nullopt, nullptr, std::move(write), std::move(done)});
}

void LogStoreAdapter::Install(const raft::InstallPoint& point, LogWrite write, Done done) {
  Submit({point, std::exchange(staged_, nullptr), std::move(write), std::move(done)});
}

void LogStoreAdapter::Submit(Waiting next) {
  if (Planted(Defect::kWritesOvertake) && !next.install && next.write.received_bytes == 0)
    return log_.Write(std::move(next.write), std::move(next.done));
  const bool replaces = next.install || next.write.truncate_from;
  waiting_.push_back(std::move(next));
  if (replaces) {
    for (Waiting& due : std::exchange(waiting_, {})) {
      directory_.ChargeDirty(due.write.received_bytes);
      WriteNow(std::move(due));
    }
  }
  WriteWaiting();
}

void LogStoreAdapter::WriteNow(Waiting next) {
  if (next.install) return InstallNow(std::move(next));
  log_.Write(std::move(next.write), std::move(next.done));
}

void LogStoreAdapter::WriteWaiting() {
  while (!waiting_.empty()) {
    if (!HasRoomFor(waiting_.front().write.received_bytes)) return;
    Waiting next = std::move(waiting_.front());
    waiting_.pop_front();
    WriteNow(std::move(next));
  }
}

bool LogStoreAdapter::HasRoomFor(size_t bytes) {
  if (bytes == 0) return true;
  if (room_requested_) return false;
  // Room is announced on any thread; the adapter is only touched on its shard, which outlives it.
  Task on_room = lifetime_.GuardOn(shard_, [this] {
    room_requested_ = false;
    if (!Planted(Defect::kRoomUnnoticed)) WriteWaiting();
  });
  room_requested_ = !directory_.TryReserveDirty(bytes, std::move(on_room));
  return !room_requested_;
}

// Two frames in one order: the second is durable only if the first is, and a crash between them
// leaves the installed log with the hard state from before, which nobody was told otherwise.
void LogStoreAdapter::InstallNow(Waiting next) {
  const raft::InstallPoint& point = *next.install;
  LogWrite& write = next.write;
  if (next.staged == nullptr || next.staged->end() != point.end) {
    directory_.ReturnDirty(write.received_bytes);
    return shard_.Post([done = std::move(next.done)]() mutable {
      done(MakeError(Reason::INTERNAL, "no files are staged for this install"));
    });
  }
  storage::InstalledLog as{point.start, {point.configuration, std::nullopt}, point.consistent_from};
  if (write.configurations) as.configurations = *write.configurations;
  struct Outcome {
    absl::Status installed;
    Done done;
  };
  auto outcome = std::make_shared<Outcome>();
  outcome->done = std::move(next.done);
  log_.Install(std::move(next.staged), std::move(as), [outcome](absl::Status status) {
    outcome->installed = std::move(status);
    // Refused, nothing follows it.
    if (!outcome->installed.ok() && outcome->done)
      std::exchange(outcome->done, nullptr)(outcome->installed);
  });
  if (log_.end() != point.end) return directory_.ReturnDirty(write.received_bytes);
  if (installed_) installed_();
  log_.Write(std::move(write), [outcome](absl::Status status) {
    if (outcome->done) std::exchange(outcome->done, nullptr)(std::move(status));
  });
}

LogStoreAdapter::Entries LogStoreAdapter::Throttled(NodeId learner, Entries done) {
  return [this, alive = lifetime_.token(), learner,
          done = std::move(done)](absl::StatusOr<std::vector<Entry>> read) mutable {
    if (alive.expired() || !read.ok()) return done(std::move(read));
    const auto bytes = static_cast<double>(BytesOf(*read));
    throttle_->Await(
        {log_.group(), learner}, bytes, shard_, [alive] { return !alive.expired(); },
        [done = std::move(done), read = std::move(read)]() mutable { done(std::move(read)); });
  };
}

// A learner gets what it lacks at the pace of recovery; a voter that fell behind, as fast as it
// can.
void LogStoreAdapter::Read(ReplicaId reader, Index from, size_t max_bytes, Entries done) {
  const Configurations all = log_.configurations();
  const Configuration& now =
      all.uncommitted ? all.uncommitted->configuration : all.committed.configuration;
  const bool learns = std::ranges::count(now.learners, reader) > 0;
  if (learns && throttle_ != nullptr) done = Throttled(reader.node, std::move(done));
  log_.Read(from, log_.end().last_index, max_bytes,
            [this, alive = lifetime_.token(), from, done = std::move(done), &shard = shard_,
             pace = learns ? pace_ : nullptr](absl::StatusOr<storage::ReadResult> read) mutable {
              if (!read.ok()) return done(read.status());
              // A repair may have thinned entries above the compaction floor. Only a snapshot tells
              // the follower from where on they give a true state.
              if (!alive.expired() && from <= log_.consistent_from() && from <= log_.commit_index())
                return done(std::vector<Entry>());
              if (pace == nullptr) return done(std::move(read->entries));
              const MonoTime due = pace->Take(BytesOf(read->entries));
              shard.RunAt(due,
                          [done = std::move(done), entries = std::move(read->entries)]() mutable {
                            done(std::move(entries));
                          });
            });
}

}  // namespace varve::server
