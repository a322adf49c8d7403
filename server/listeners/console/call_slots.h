// CallSlots: divides the JSON API's part of the HTTP port's requests among its callers.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_CALL_SLOTS_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_CALL_SLOTS_H_

#include <algorithm>
#include <cstddef>
#include <map>
#include <mutex>
#include <string>

#include "absl/status/status.h"
#include "common/base/error.h"
#include "server/listeners/http/http_application.h"

namespace varve::server {

// As with a connection's share of memory, a caller gets at most half, here of the slots that the
// other callers leave. Thread-safe.
class CallSlots {
 public:
  // `kind` names the calls in errors. Of the requests that a port with so many `connections` takes,
  // a quarter is left to the console and the management API.
  CallSlots(const char* kind, size_t connections)
      : kind_(kind), free_(std::min(kMaxApplicationRequests, connections / 2) * 3 / 4) {}

  // Fails with OVERLOADED. Release must follow a success.
  absl::Status Take(const std::string& caller) {
    const std::lock_guard lock(mutex_);
    const auto found = held_.find(caller);
    const size_t held = found == held_.end() ? 0 : found->second;
    if (held >= free_)
      return MakeError(Reason::OVERLOADED, "this caller has ", held, " ", kind_,
                       " of the JSON API in flight, which is its share at present");
    ++held_[caller];
    --free_;
    return absl::OkStatus();
  }
  void Release(const std::string& caller) {
    const std::lock_guard lock(mutex_);
    if (--held_.at(caller) == 0) held_.erase(caller);
    ++free_;
  }

 private:
  const char* const kind_;
  std::mutex mutex_;
  size_t free_;
  std::map<std::string, size_t> held_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_CALL_SLOTS_H_
