// ClientLoad: the bytes that each user has written and read through this broker.
#ifndef VARVE_SERVER_API_CLIENT_LOAD_H_
#define VARVE_SERVER_API_CLIENT_LOAD_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "common/env/clock.h"
#include "server/api/access.h"

namespace varve::server {

// A client is a user, or without a login a client id. Only kMaxClients clients have counters of
// their own, and the others share those of "_other". A client without counters takes those of the
// smallest one when it has recently moved more than twice as many bytes. So a flood of names
// displaces no client that is larger than they are.
//
// Thread-safe. Add locks and allocates only when a client may get counters. A transfer that is
// counted at that moment may go to the new client instead of the displaced one.
class ClientLoad {
 public:
  static constexpr size_t kMaxClients = 256;
  // A client displaces no other before it has moved this much.
  static constexpr uint64_t kLeastDisplacingBytes = 64 * 1024;
  // Earlier bytes weigh half as much after each such time.
  static constexpr Nanos kHalfLife = 600 * kSecond;
  // A longer client id is cut.
  static constexpr size_t kMaxClientIdBytes = 255;

  enum class Direction : uint8_t { kIn, kOut };
  struct Row {
    std::string user;
    std::string client_id;  // empty if the client has logged in
    uint64_t bytes_in = 0;
    uint64_t bytes_out = 0;
  };

  explicit ClientLoad(const Clock& clock) : clock_(clock) {}

  // Ignores the broker's own transfers.
  void Add(const Identity& identity, std::string_view client_id, Direction direction, size_t bytes);
  // In order of user and client id. The row of "_other" is there once all counters are taken.
  [[nodiscard]] std::vector<Row> Rows();

 private:
  static constexpr size_t kEstimates = 4'096;
  static constexpr size_t kCacheLineBytes = 64;

  struct alignas(kCacheLineBytes) Bytes {
    [[nodiscard]] uint64_t total() const { return by_direction[0] + by_direction[1]; }
    std::array<std::atomic<uint64_t>, 2> by_direction{};
  };
  struct Owner {
    std::string user;
    std::string client_id;
    uint64_t weight = 0;   // its recent bytes, up to `weighed`
    uint64_t weighed = 0;  // a total of its counters
  };

  [[nodiscard]] Bytes* Find(uint64_t key);
  // Returns `other_` unless the client gets counters.
  Bytes& Admit(uint64_t key, std::string_view user, std::string_view client_id, size_t bytes);
  // These require mutex_.
  [[nodiscard]] uint64_t WeightOf(size_t place) const;
  [[nodiscard]] size_t Lightest() const;
  void Decay();

  const Clock& clock_;
  // The hashes of the clients that have counters. They fill up from the front; 0: free.
  std::array<std::atomic<uint64_t>, kMaxClients> keys_{};
  std::array<Bytes, kMaxClients> bytes_;
  Bytes other_;
  // The recent bytes of the clients without counters, by hash.
  std::array<std::atomic<uint64_t>, kEstimates> estimates_{};
  std::atomic<uint64_t> needed_{0};  // no smaller estimate can get counters
  std::mutex mutex_;
  std::vector<Owner> owners_;  // as keys_
  MonoTime decayed_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_CLIENT_LOAD_H_
