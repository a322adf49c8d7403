// Lifetime: guards callbacks against an owner that is gone.
#ifndef VARVE_COMMON_ENV_LIFETIME_H_
#define VARVE_COMMON_ENV_LIFETIME_H_

#include <memory>
#include <utility>

#include "common/env/executor.h"

namespace varve::server {

// A member of an object that is confined to one executor.
class Lifetime {
 public:
  // Wraps a callback so that it does nothing once the owner is destroyed or has called Renew.
  template <class Callback>
  [[nodiscard]] auto Guard(Callback callback) const {
    return [alive = std::weak_ptr(token_), callback = std::move(callback)](auto... args) mutable {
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
  [[nodiscard]] std::weak_ptr<const void> token() const { return token_; }
  void Renew() { token_ = std::make_shared<char>(); }

 private:
  std::shared_ptr<char> token_ = std::make_shared<char>();
};

}  // namespace varve::server

#endif  // VARVE_COMMON_ENV_LIFETIME_H_
