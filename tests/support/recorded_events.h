// RecordedEvents: an EventSink that keeps every event for a test.
#ifndef VARVE_TESTS_SUPPORT_RECORDED_EVENTS_H_
#define VARVE_TESTS_SUPPORT_RECORDED_EVENTS_H_

#include <mutex>
#include <string_view>
#include <vector>

#include "common/env/event_sink.h"

namespace varve {

class RecordedEvents final : public EventSink {
 public:
  void Emit(const Event& event) override {
    const std::lock_guard lock(mutex_);
    events_.push_back(event);
  }

  // The events of one kind, oldest first.
  [[nodiscard]] std::vector<Event> Named(std::string_view name) const {
    const std::lock_guard lock(mutex_);
    std::vector<Event> found;
    for (const Event& event : events_)
      if (event.kind->name == name) found.push_back(event);
    return found;
  }

 private:
  mutable std::mutex mutex_;
  std::vector<Event> events_;
};

}  // namespace varve

#endif  // VARVE_TESTS_SUPPORT_RECORDED_EVENTS_H_
