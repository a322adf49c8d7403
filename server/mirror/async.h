// Coroutines on one executor, for the mirror's conversations with its source and its cluster.
#ifndef VARVE_SERVER_MIRROR_ASYNC_H_
#define VARVE_SERVER_MIRROR_ASYNC_H_

#include <memory>

#include "common/env/await.h"

namespace varve::server::mirror {

// The executor on which all of a mirror's coroutines run. Callbacks may outlive the mirror, so they
// share it.
struct Runtime {
  std::shared_ptr<Executor> home;
  const Clock& clock;
};

using Job = Async<void>;

// T is a Status or a StatusOr. Without an answer in time, the result is DEADLINE_EXCEEDED.
template <class T>
class Future : public varve::Future<T> {
 public:
  explicit Future(const Runtime& runtime, Nanos timeout = 30 * kSecond)
      : varve::Future<T>(runtime.home) {
    this->SetAt(runtime.clock.Now() + timeout,
                MakeError(Reason::DEADLINE_EXCEEDED, "no answer in time"));
  }
};

inline Job Sleep(const Runtime& runtime, Nanos duration) {
  return SleepUntil(*runtime.home, runtime.clock.Now() + duration);
}

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_ASYNC_H_
