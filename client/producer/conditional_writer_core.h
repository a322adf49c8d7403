// ConditionalWriterCore: finds the leader, and repeats a conditional append until its outcome is
// known (docs/internals/idempotence.md#conditional-appends).
#ifndef VARVE_CLIENT_PRODUCER_CONDITIONAL_WRITER_CORE_H_
#define VARVE_CLIENT_PRODUCER_CONDITIONAL_WRITER_CORE_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/core/client_core.h"
#include "client/producer/append_link.h"
#include "varve/conditional_writer.h"

namespace varve::client {

struct ConditionalAppend {
  std::string batch;
  int32_t records = 0;
  LogPosition expected;
  AppendScope scope = AppendScope::kPartition;
  // Called once, on any thread, with the end of the records. It must be quick, and must run no
  // function of the program.
  std::function<void(Result<LogPosition>)> done;
};

// The public methods are thread-safe; the rest is confined to the executor.
class ConditionalWriterCore : public WeaklyHeld<ConditionalWriterCore> {
 public:
  ConditionalWriterCore(std::shared_ptr<ClientCore> core, TopicPartition partition,
                        ConditionalWriterOptions options)
      : WeaklyHeld(std::move(core)), partition_(std::move(partition)), options_(options) {}
  ~ConditionalWriterCore();

  void Submit(ConditionalAppend append);
  [[nodiscard]] const std::shared_ptr<ClientCore>& client() const { return core_; }
  [[nodiscard]] const ConditionalWriterOptions& options() const { return options_; }
  // The handle's destructor waits for these.
  PendingWrites& async_appends() { return async_appends_; }

 private:
  struct Pending {
    ConditionalAppend append;
    MonoTime began;
    bool stamped = false;   // with sequences of producer_
    bool in_doubt = false;  // An attempt may have been stored.
    bool reused_link = false;
    uint32_t failures = 0;
    Status last_error = {};
  };
  struct ProducerSequence {
    int64_t id = 0;
    int16_t epoch = 0;
    int32_t next = 0;
  };

  // Like IfAlive, but the callback also lapses when the current attempt ends.
  template <class Function>
  auto InThisAttempt(Function function) {
    return IfAlive([attempt = attempt_, function = std::move(function)](ConditionalWriterCore& self,
                                                                        const auto&... values) {
      if (self.attempt_ == attempt) function(self, values...);
    });
  }

  void Enqueue(Pending pending);
  // These work on the first pending append.
  void Attempt();
  void RequestProducerId();
  void FindLeader();
  void Connect(const std::string& address);
  void OnAnswer(const Result<LogPosition>& base);
  void OnConflict(const Status& conflict);
  void OnFailure(const Status& error);
  void DropLink();
  void Fail(const Status& error);
  void Finish(Result<LogPosition> result);
  void ArmWatch();
  void Watch();

  const TopicPartition partition_;
  const ConditionalWriterOptions options_;
  PendingWrites async_appends_;
  std::deque<Pending> pending_;
  std::optional<ProducerSequence> producer_;
  std::shared_ptr<AppendLink> link_;
  uint64_t attempt_ = 0;
  std::optional<MonoTime> check_leader_at_;  // while an attempt waits for link_
  bool watching_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_CONDITIONAL_WRITER_CORE_H_
