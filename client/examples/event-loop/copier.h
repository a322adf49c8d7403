// Copier: copies the records of one Poll at a time, at least once and without blocking.
#ifndef VARVE_CLIENT_EXAMPLES_EVENT_LOOP_COPIER_H_
#define VARVE_CLIENT_EXAMPLES_EVENT_LOOP_COPIER_H_

#include <varve/varve.h>

#include <atomic>

#include "client/examples/event-loop/or_exit.h"

class Copier {
 public:
  Copier(varve::Consumer& from, varve::Producer& to, std::string topic, std::function<void()> wake)
      : from_(from), to_(to), topic_(std::move(topic)), wake_(std::move(wake)) {}

  [[nodiscard]] bool idle() const { return idle_; }

  void Poll() {
    auto polled = from_.Poll(std::chrono::milliseconds(0));
    if (!polled.ok() && varve::Consumer::CanContinue(polled.status())) return;
    records_ = OrExit(std::move(polled));
    sent_ = 0;
    idle_ = records_.empty();
  }

  void Send() {
    if (sent_ == records_.size()) return;
    for (; sent_ < records_.size(); ++sent_) {
      const varve::ReadRecord& record = records_[sent_];
      const auto status = to_.Send({.topic = topic_, .key = record.key, .value = record.value});
      if (status.reason() == "OVERLOADED") return;  // the space callback wakes the loop
      OrExit(status);
    }
    // The records are finished only when their copies are durable.
    to_.FlushAsync([this](const varve::Status& flushed) {
      OrExit(flushed);
      from_.CommitAsync(records_);
      idle_ = true;
      wake_();
    });
  }

 private:
  varve::Consumer& from_;
  varve::Producer& to_;
  const std::string topic_;
  const std::function<void()> wake_;
  varve::Records records_;
  size_t sent_ = 0;
  std::atomic<bool> idle_{true};
};

#endif  // VARVE_CLIENT_EXAMPLES_EVENT_LOOP_COPIER_H_
