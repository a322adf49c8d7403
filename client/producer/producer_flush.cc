// The part of ProducerCore that counts pending records and waits for them: Flush and Close.
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client/producer/producer_core.h"
#include "client/producer/record_sender.h"
#include "client/producer/send_scope.h"
#include "varve/stop_scope.h"

namespace varve::client {
namespace {

Status StillOnTheirWay(uint64_t records, std::chrono::milliseconds timeout) {
  return Error(Reason::DEADLINE_EXCEEDED, records, " records are still pending after ",
               timeout.count(), " ms");
}

}  // namespace

// No handler answers for the records of a transaction or of an unrelated producer.
RecordSender* ProducerCore::Caller() const {
  RecordSender* const scope = holds_commits() ? SendScope::CurrentSender() : nullptr;
  return scope != nullptr ? scope : RecordSender::OfThread();
}

RecordOrigin ProducerCore::AddPending(ReportedBy reported_by) {
  RecordOrigin origin;
  const bool follow_up = InExecutor() && reports_.running();
  origin.ticket = follow_up
                      ? pending_.AddFollowUp(reports_.running()->ticket, reports_.running()->failed)
                      : pending_.Add();
  origin.reported_by = reported_by;
  origin.sender = Caller();
  if (reported_by != ReportedBy::kFlush && origin.sender != nullptr && !origin.sender->is_scope())
    origin.sender = nullptr;
  if (origin.sender != nullptr) origin.sender->AddPending();
  origin.from_log_sink = LogSinkScope::Active();
  if (origin.from_log_sink) ++pending_of_log_sink_;
  return origin;
}

void ProducerCore::RemovePending(std::span<const OriginRun> runs) {
  pending_.Remove(runs);
  for (const OriginRun& run : runs) {
    if (run.origin.from_log_sink) pending_of_log_sink_ -= run.records;
    if (run.origin.sender != nullptr) run.origin.sender->RemovePending(run.records);
  }
}

void ProducerCore::Finished(const DeliveryReports::Group& group) {
  const Status& status = group.report.status;
  budget_.Release(group.charged);
  (status.ok() ? delivered_ : failed_) += group.records;
  if (!status.ok()) {
    for (const OriginRun& run : group.origins) unheard_->Add(run, status);
  }
  RemovePending(group.origins);
}

Status ProducerCore::Flush(std::chrono::milliseconds timeout) {
  if (core_->inherited()) return InheritedThroughFork();
  const FlushNumber flush = pending_.BeginFlush();
  const Status status = AwaitFlush(flush, timeout);
  if (!status.ok()) return OrInterrupted(status);
  return unheard_->TakeForFlush(Caller(), flush);
}

void ProducerCore::HoldBackCommits() {
  unheard_->HoldBackCommits([weak = weak_from_this()](const ClientOutputs::Done& done) {
    const std::shared_ptr<ProducerCore> self = weak.lock();
    if (self == nullptr || self->pending_.count() == 0) return done();
    ++self->flushing_;
    self->pending_.WhenReported(self->pending_.BeginFlush(), [producer = self.get(), done] {
      --producer->flushing_;
      done();
    });
    self->FlushLingering();
  });
}

Status ProducerCore::AwaitReports(std::chrono::milliseconds timeout) {
  if (core_->inherited()) return InheritedThroughFork();
  return AwaitFlush(kLastFlush, timeout);
}

Status ProducerCore::AwaitFlush(FlushNumber flush, std::chrono::milliseconds timeout) {
  if (InExecutor()) {
    return Error(Reason::INVALID_REQUEST, "Flush blocks, so it cannot be called from a callback");
  }
  ++flushing_;
  Post([](ProducerCore& self) { self.FlushLingering(); });
  const uint64_t left = pending_.Await(flush, DeadlineAfter(timeout));
  --flushing_;
  return left == 0 ? Status() : StillOnTheirWay(left, timeout);
}

void ProducerCore::FlushAsync(std::function<void(const Status&)> done) {
  const FlushNumber flush = pending_.BeginFlush();
  RecordSender* const sender = Caller();
  const auto take = [this, flush, wanted = done != nullptr,
                     caller = sender == nullptr ? nullptr : sender->shared_from_this()] {
    return wanted ? unheard_->TakeForFlush(caller.get(), flush) : Status();
  };
  // The failures are taken as soon as the records are reported, before a later flush can.
  const auto taken = std::make_shared<Answer<Status>>();
  // It runs while this object exists, because Close finishes what is tracked.
  done = callbacks_->Track([this, take, taken, done = std::move(done)](const Status& status) {
    --flushing_;
    std::optional<Status> result = status.ok() ? taken->Wait(0) : status;
    if (!result) result = take();  // Close has overtaken this call.
    if (done) core_->RunCallback("the callback of FlushAsync", [&] { done(*result); });
  });
  ++flushing_;
  const auto late = [weak = weak_from_this(), flush, timeout = options_.delivery_timeout] {
    const std::shared_ptr<ProducerCore> self = weak.lock();
    if (self == nullptr) return Status();  // it reported all before it went
    self->pending_.Cancel(flush);
    const uint64_t left = self->pending_.count(flush);
    return left == 0 ? Status() : StillOnTheirWay(left, timeout);
  };
  // The records have the delivery timeout themselves, and are reported first.
  const auto tell = TellOnce<Status>(*core_, core_->Now() + delivery_timeout_ + kSecond, late,
                                     std::function<void(Status)>(std::move(done)));
  pending_.WhenReported(flush, [this, take, taken, tell] {
    taken->Set(take());
    // Not of this object, which may be gone by then.
    core_->executor().Post([tell] { tell(Status()); });
  });
  Post([](ProducerCore& self) { self.FlushLingering(); });
}

Status ProducerCore::Close(std::chrono::milliseconds timeout) {
  return CloseFor(Caller(), timeout);
}

void ProducerCore::CloseAndReport() {
  if (core_->inherited()) return;
  // Without a caller, the failures that some Flush has returned are left out.
  const Status status = CloseFor(nullptr, std::chrono::milliseconds::max());
  if (status.ok()) return;
  core_->ReportProblem(
      StrCat("a producer was destroyed before all its records were stored: ", status.message()));
}

Status ProducerCore::CloseFor(RecordSender* caller, std::chrono::milliseconds timeout) {
  if (core_->inherited()) return InheritedThroughFork();
  const StopScope uninterrupted({});
  const std::shared_ptr<ProducerCore> self = shared_from_this();  // a callback may drop the handle
  const bool first = !closed_.exchange(true);
  topics_.Seal();
  budget_.Close();
  callbacks_->Close();
  Status status;
  if (!first) {
    if (!shut_down_ && pending_.count() > 0) return {};  // another thread is closing it
  } else if (InExecutor()) {
    Shutdown();
  } else {
    status = AwaitReports(timeout);
    AwaitShutdown();
  }
  callbacks_->Finish(Status());
  if (!InExecutor()) callbacks_->Wait();
  // A transaction reports its failed records in Commit.
  if (!first || transactional()) return status;
  return unheard_->TakeForClose(caller, status);
}

void ProducerCore::AwaitShutdown() {
  const auto ended = std::make_shared<Answer<bool>>();
  core_->executor().Post([self = shared_from_this(), ended] {
    self->Shutdown();
    ended->Set(true);
  });
  // The executor is late only while a callback blocks it. That matters only if reports are owed.
  while (!ended->Wait(200 * kMillisecond) && pending_.count() > 0) {
  }
}

void ProducerCore::Shutdown() {
  for (ProducerTopic* topic : topics_.Current()) topic->Close();
  FailEverything(Error(Reason::DEADLINE_EXCEEDED, "the producer was closed"));
  for (auto& [address, route] : routes_) {
    if (route.link) route.link->Abandon();
  }
  for (const auto& link : draining_) link->Abandon();
  reports_.Drain();
  callbacks_->Finish(Status());
  shut_down_ = true;
}

}  // namespace varve::client
