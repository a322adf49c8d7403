// InputPool: divides the memory for arriving requests among the connections of all listeners.
#ifndef VARVE_SERVER_API_INPUT_POOL_H_
#define VARVE_SERVER_API_INPUT_POOL_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "common/base/limits.h"

namespace varve::server {

// A connection may always hold this much, so small requests never wait.
inline constexpr size_t kGuaranteedInputBytes = 32 * limits::kKiB;

// The input of one connection at one moment.
struct InputLevel {
  size_t unfinished = 0;  // Bytes of requests that have arrived in part.
  size_t complete = 0;    // Bytes that the broker will free without further input.
  size_t missing = 0;     // Announced bytes that the listener wants to read now.
  uint64_t finished = 0;  // The number of requests that have arrived whole.

  [[nodiscard]] size_t held() const { return unfinished + complete; }
};

// A connection gets memory in one of three ways:
// 1. While less than half of the pool is used, it may double what it has received.
// 2. It gets the whole rest of its request if that takes at most half of what is free, so large
//    requests always leave room for smaller ones. Parts of the pool are kept for tenants that hold
//    little, and for connections that have finished a large request before.
// 3. It waits for its turn. One connection at a time finishes a request outside the pool, so
//    half-read requests never wait for each other for ever. Tenants take turns.
// ConnectionMemory closes the connections that stall meanwhile. Thread-safe.
class InputPool {
  struct Tenant {
    size_t accounts = 0;
    size_t claim = 0;
    uint64_t last_turn = 0;
    bool oldest_next = false;
  };
  using Tenants = std::map<std::string, Tenant>;

 public:
  // One thread at a time may use an account, and must call Leave before it destroys it.
  class Account {
   public:
    // The pool calls it, locked and on any thread, when a connection that waits may read again.
    std::function<void()> wake;
    // The pool calls it within Update, when the connection first needs memory.
    std::function<std::string()> tenant_name;

   private:
    friend class InputPool;
    bool counted_ = false;  // Only the account's thread uses it. The pool's mutex guards the rest.
    InputLevel level_;
    size_t granted_ = 0;  // The connection may read until it holds this much.
    size_t claim_ = 0;    // Its part of `used_`.
    bool proven_ = false;
    std::optional<Tenants::iterator> tenant_;
    std::optional<std::list<Account*>::iterator> waiting_;
  };
  struct Standing {
    bool reads = false;        // It holds memory of the pool, and does not wait for more.
    bool others_wait = false;  // Only set together with `reads`.
    uint64_t turn = 0;         // The number of its turn, or 0 if it does not have the turn.
  };

  // Call it before the first Update.
  void set_size(size_t bytes) { size_ = bytes; }
  [[nodiscard]] size_t used() const { return used_.load(std::memory_order_relaxed); }

  // Returns how many bytes the connection may read. After 0, `wake` follows if bytes are missing.
  size_t Update(Account& account, const InputLevel& level);
  [[nodiscard]] Standing StandingOf(const Account& account);
  // What the account still holds then counts against the pool.
  void EndTurn(const Account& account);
  void Leave(Account& account);

 private:
  // These require the mutex.
  void Record(Account& account, const InputLevel& level);
  void Recount(Account& account);
  [[nodiscard]] size_t UsedWithoutTurn() const;
  bool Grant(Account& account);
  void StopWaiting(Account& account);
  void ServeWaiting();
  void PassTurn();

  size_t size_ = 0;
  std::atomic<size_t> used_{0};
  std::mutex mutex_;  // Guards the changes of `used_`, and the members below.
  Tenants tenants_;
  std::list<Account*> waiting_;  // The oldest is first.
  Account* turn_ = nullptr;
  uint64_t turns_ = 0;
  InputLevel level_before_turn_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_INPUT_POOL_H_
