// StopScope: lets another thread interrupt the blocking calls of this one.
#ifndef VARVE_STOP_SCOPE_H_
#define VARVE_STOP_SCOPE_H_

#include "varve/api.h"

// Before version 20, libc++ has std::stop_token only with -fexperimental-library.
#ifdef __cpp_lib_jthread
#include <stop_token>

namespace varve {
inline namespace v0 {

// Once a stop is requested, the blocking calls that this thread makes within the scope return
// CANCELLED, which is not retryable. A call that was waiting has the same effect as one that timed
// out. Close and destructors are never interrupted, so that a stopping thread can finish its work.
//
//   std::jthread worker([&](std::stop_token stop) {
//     const varve::StopScope scope(stop);
//     auto records = consumer.Poll(std::chrono::milliseconds::max());
//   });
//
// Use it as a local variable. Of nested scopes, only the innermost counts.
class VARVE_API StopScope {
 public:
  explicit StopScope(std::stop_token token);
  StopScope(const StopScope&) = delete;
  StopScope& operator=(const StopScope&) = delete;
  ~StopScope();

 private:
  std::stop_token token_;
  const std::stop_token* outer_;
};

}  // namespace v0
}  // namespace varve

#endif  // __cpp_lib_jthread
#endif  // VARVE_STOP_SCOPE_H_
