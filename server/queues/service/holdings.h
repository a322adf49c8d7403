// Holdings: how many unsettled deliveries each consumer of a channel has, and since when.
#ifndef VARVE_SERVER_QUEUES_SERVICE_HOLDINGS_H_
#define VARVE_SERVER_QUEUES_SERVICE_HOLDINGS_H_

#include <compare>
#include <cstdint>
#include <map>

#include "common/env/clock.h"

namespace varve::server::queueing {

// It counts deliveries in runs of consecutive tags, so a listing costs the same whether a consumer
// holds one message or a million. Not thread-safe.
class Holdings {
 public:
  // How much older than a delivery its run may be.
  static constexpr Nanos kResolution = 100 * kMillisecond;

  struct Holder {
    uint64_t consumer = 0;  // 0: the messages were fetched
    uint64_t queue_id = 0;
    uint32_t partition = 0;
    auto operator<=>(const Holder&) const = default;
  };
  class Held {
   public:
    [[nodiscard]] uint64_t messages() const { return messages_; }
    [[nodiscard]] MonoTime since() const { return runs_.begin()->second.since; }

   private:
    friend class Holdings;
    struct Run {
      MonoTime since;
      uint64_t messages = 0;
    };
    std::map<uint64_t, Run> runs_;  // by first tag; never empty
    uint64_t messages_ = 0;
    uint64_t last_tag_ = 0;
  };

  // Tags ascend, but a rollback adds earlier ones again.
  void Add(const Holder& holder, uint64_t tag, MonoTime now);
  // The delivery must have been added.
  void Remove(const Holder& holder, uint64_t tag);
  [[nodiscard]] const std::map<Holder, Held>& all() const { return all_; }

 private:
  std::map<Holder, Held> all_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_HOLDINGS_H_
