// Lifetime: guards callbacks against an owner that is gone.
#ifndef VARVE_COMMON_ENV_LIFETIME_H_
#define VARVE_COMMON_ENV_LIFETIME_H_

#include <memory>
#include <utility>

#include "common/env/executor.h"

namespace varve {

// A member of an object that is confined to one executor. Other threads may make guards and take
// tokens, unless the owner uses Renew.
class Lifetime {
 public:
  // Wraps a callback so that it does nothing once the owner is destroyed or calls End or Renew.
  template <class Callback>
  [[nodiscard]] auto Guard(Callback callback) const {
    return [alive = alive_, callback = std::move(callback)](auto... args) mutable {
      if (!alive.expired()) callback(std::move(args)...);
    };
  }
  // The same for a callback that is called once, on any thread. It then runs on `home`.
  template <class Callback>
  [[nodiscard]] auto GuardOn(Executor& home, Callback callback) const {
    return [&home, guarded = Guard(std::move(callback))](auto... args) mutable {
      home.Post([run = std::move(guarded), ... values = std::move(args)]() mutable {
        run(std::move(values)...);
      });
    };
  }
  // Expires when guarded callbacks stop running. For a callback that must answer even then.
  [[nodiscard]] std::weak_ptr<const void> token() const { return alive_; }
  // Stops all guarded callbacks, including those that are made later.
  void End() { token_.reset(); }
  [[nodiscard]] bool ended() const { return token_ == nullptr; }
  // Stops the guarded callbacks that exist.
  void Renew() { alive_ = token_ = std::make_shared<char>(); }

 private:
  std::shared_ptr<char> token_ = std::make_shared<char>();
  std::weak_ptr<const void> alive_ = token_;  // End does not write it, so any thread may copy it.
};

}  // namespace varve

#endif  // VARVE_COMMON_ENV_LIFETIME_H_
