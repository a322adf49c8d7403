// DecisionLog: a keyed partition whose leader decides with a pure core, batch by batch.
#ifndef VARVE_SERVER_PARTITION_STATE_MACHINE_DECISION_LOG_H_
#define VARVE_SERVER_PARTITION_STATE_MACHINE_DECISION_LOG_H_

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/base/limits.h"
#include "common/env/await.h"
#include "common/env/lifetime.h"
#include "server/partition/state_machine/decision_log_defects.h"
#include "server/partition/state_machine/keyed_log.h"
#include "server/partition/state_machine/stored_fold.h"

namespace varve::server {

// Confined to the partition's shard. Every replica folds the log; the leader loads the fold into a
// `Core` (GroupCore, TransactionCore) and decides with it. One batch is under way at a time; what
// comes meanwhile is decided together, and answered when the batch is committed and folded. The
// core does not outlive the term in which it was loaded, nor a batch that was not committed.
template <class Core>
class DecisionLog final : private KeyedState {
 public:
  template <class T>
  using Answer = absl::AnyInvocable<void(absl::StatusOr<T>)>;
  using Times = typename Core::Times;
  template <class T>
  using Decide = absl::AnyInvocable<absl::StatusOr<T>(Core& core, const Times& times)>;

  // What the owner adds, called on the shard.
  struct Owner {
    // A core with all that the fold holds.
    std::function<absl::StatusOr<std::unique_ptr<Core>>(StoredFold& fold)> load;
    // Before requests are decided.
    std::function<void(Core& core, const Times& times)> prepare;
    // After answers were sent. Null: what was decided last is void.
    std::function<void(Core* core)> settled;
    // Nothing can be decided here now.
    std::function<void(const absl::Status& why)> refused;
  };

  // `what` names the log in messages. All outlive it; the other parts are those of KeyedLog.
  DecisionLog(std::string what, Partition& partition, storage::StateStore& store,
              const Clock& clock, Executor& flusher, Nanos flush_interval, Owner owner)
      : partition_(partition),
        clock_(clock),
        owner_(std::move(owner)),
        fold_(store, partition.group()),
        log_(std::move(what), partition, store, *this, clock, flusher, flush_interval) {}

  void Start() {
    log_.Open().IgnoreError();  // it is tried again
    log_.Start();
  }
  // What is being written is answered when the partition has said what became of it.
  void Stop(const absl::Status& why) {
    log_.Stop();
    Refuse(why);
  }

  // Runs `decide` when its turn comes, and `answer` with the result when all that it rests on is
  // durable; NOT_LEADER and the like when nobody decides here. `bytes`: about what it writes.
  // What is asked from within a decision is decided behind it, in the same batch if there is room.
  template <class T>
  void Ask(size_t bytes, Decide<T> decide, Answer<T> answer) {
    queue_.push_back(std::make_unique<RequestOf<T>>(bytes, std::move(decide), std::move(answer)));
    Work();
  }
  // As Ask, for a coroutine of the log's owner. The queue refers to `step`, so the coroutine may be
  // cancelled only together with the log. It continues where Ask would answer, except that a
  // request that needs no write may be answered within this call, and then `settled` has run
  // already.
  using Step = absl::FunctionRef<absl::Status(Core& core, const Times& times)>;
  AsyncStatus Execute(size_t bytes, Step step) {
    const Future<absl::StatusOr<bool>> durable(partition_.shard());
    Ask<bool>(
        bytes,
        [step](Core& core, const Times& times) -> absl::StatusOr<bool> {
          VARVE_RETURN_IF_ERROR(step(core, times));
          return true;
        },
        durable.InlineSetter());
    const absl::StatusOr<bool> result = co_await durable;
    co_return result.status();
  }
  // As Ask, for an update whose result nobody needs.
  void Submit(absl::AnyInvocable<void(Core& core, const Times& times)> update) {
    Ask<bool>(
        0,
        [update = std::move(update)](Core& core, const Times& times) mutable {
          update(core, times);
          return true;
        },
        [](const absl::StatusOr<bool>&) {});
  }
  // Decides what waits, after the owner has prepared the core.
  void Work() {
    if (writing_ || at_work_) return;
    if (absl::Status status = EnsureCore(); !status.ok()) {
      if (!PlantedKnownInFormerTerm()) core_.reset();
      return Refuse(status);
    }
    const Times times{clock_.Now(), clock_.Wall()};
    at_work_ = true;
    owner_.prepare(*core_, times);
    for (size_t bytes = 0; !queue_.empty() && bytes < kBatchBytes;) {
      std::unique_ptr<Request> next = std::move(queue_.front());
      queue_.pop_front();
      bytes += next->bytes();
      partition_.NoteIfLimitReached(next->Run(*core_, times));
      decided_.push_back(std::move(next));
    }
    at_work_ = false;
    // What was decided on a failed read is void.
    if constexpr (requires(Core & core) { core.read_failure(); }) {
      if (const absl::Status failed = core_->read_failure(); !failed.ok())
        return Finish(GiveUpFold(failed));
    }
    Write();
  }
  // Term in which it decides; who decides elsewhere, or why nobody does, when it does not.
  [[nodiscard]] absl::StatusOr<Term> DecidingIn() const {
    VARVE_RETURN_IF_ERROR(log_.CheckDeciding());
    return log_.deciding_in();
  }
  // What is decided with; null: nobody asked, or nothing was decided since the last one was void.
  [[nodiscard]] const Core* core() const { return core_.get(); }
  // The same, if it may still decide.
  [[nodiscard]] const Core* deciding() const {
    const bool decides = log_.CheckDeciding().ok() && core_term_ == log_.deciding_in();
    return decides ? core_.get() : nullptr;
  }

 private:
  // What one batch takes of requests; with what a decision adds it stays below the largest one.
  static constexpr size_t kBatchBytes = 1 * limits::kMiB;

  class Request {
   public:
    explicit Request(size_t bytes) : bytes_(bytes) {}
    virtual ~Request() = default;
    virtual const absl::Status& Run(Core& core, const Times& times) = 0;
    virtual void Finish(const absl::Status& durable) = 0;
    [[nodiscard]] size_t bytes() const { return bytes_; }

   private:
    const size_t bytes_;
  };
  template <class T>
  class RequestOf final : public Request {
   public:
    RequestOf(size_t bytes, Decide<T> decide, Answer<T> answer)
        : Request(bytes), decide_(std::move(decide)), answer_(std::move(answer)) {}
    const absl::Status& Run(Core& core, const Times& times) override {
      result_ = decide_(core, times);
      return result_.status();
    }
    void Finish(const absl::Status& durable) override {
      answer_(durable.ok() ? std::move(result_) : durable);
    }

   private:
    Decide<T> decide_;
    Answer<T> answer_;
    absl::StatusOr<T> result_;
  };

  // A replica that begins anew has none of what a former one folded.
  absl::Status Load() override {
    const bool begins = partition_.log().end().last_index == Index{};
    const bool keeps = !begins || PlantedFoldKeptAhead();
    return keeps && !unreadable_ ? fold_.Load() : Restart();
  }
  absl::Status Restart() override {
    VARVE_RETURN_IF_ERROR(fold_.Restart());
    unreadable_ = false;
    return absl::OkStatus();
  }
  [[nodiscard]] storage::FoldPosition position() const override { return fold_.position(); }
  absl::Status Apply(const Entry& entry) override {
    VARVE_ASSIGN_OR_RETURN(std::vector<KeyedChange> records, DecodeKeyedEntry(entry));
    return fold_.Apply(entry, std::move(records));
  }
  absl::Status Store() override { return fold_.Store(); }
  void OnDeciding() override { Work(); }

  absl::Status EnsureCore() {
    VARVE_RETURN_IF_ERROR(log_.CheckDeciding());
    const bool known = core_term_ == log_.deciding_in() || PlantedKnownInFormerTerm();
    if (core_ == nullptr || !known) {
      absl::StatusOr<std::unique_ptr<Core>> loaded = owner_.load(fold_);
      if (!loaded.ok()) return GiveUpFold(loaded.status());
      core_ = *std::move(loaded);
    }
    core_term_ = log_.deciding_in();
    return absl::OkStatus();
  }

  // Only who leads reads all of it, so damage in the store may show here first. The log has
  // everything. What to tell those who ask now.
  absl::Status GiveUpFold(const absl::Status& why) {
    unreadable_ = true;
    log_.FailState(why);
    return log_.CheckDeciding();
  }

  // Batch by batch; the answers come after the last one. All of them in the term of the core:
  // another broker may have led, and decided, between two of them.
  void Write() {
    const std::vector<KeyedChange> changes = core_->TakeChanges(kBatchBytes);
    if (changes.empty()) return Finish(absl::OkStatus());
    writing_ = true;
    log_.ProposeAndFold(changes, core_term_, lifetime_.Guard([this](const absl::Status& status) {
      writing_ = false;
      if (status.ok() || PlantedUndecidedCounts()) return Write();
      Finish(status);
    }));
  }

  // What was not committed was not decided: the core that believes it is void.
  void Finish(const absl::Status& durable) {
    if (!durable.ok()) core_.reset();
    // An answer may ask again. That has to wait, or `settled` would act on uncommitted decisions.
    at_work_ = true;
    for (auto& request : std::exchange(decided_, {})) request->Finish(durable);
    at_work_ = false;
    owner_.settled(core_.get());
    if (!queue_.empty()) Work();
  }

  void Refuse(const absl::Status& why) {
    for (auto& request : std::exchange(queue_, {})) request->Finish(why);
    owner_.refused(why);
  }

  Partition& partition_;
  const Clock& clock_;
  const Owner owner_;
  StoredFold fold_;
  bool unreadable_ = false;  // the fold: it is begun anew
  KeyedLog log_;
  std::unique_ptr<Core> core_;
  Term core_term_;
  bool at_work_ = false;  // deciding or answering
  bool writing_ = false;
  std::deque<std::unique_ptr<Request>> queue_;
  std::vector<std::unique_ptr<Request>> decided_;  // answered when durable
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_STATE_MACHINE_DECISION_LOG_H_
