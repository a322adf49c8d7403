// CreditPlanner: turns the prefetch limits of a channel into credit for its consumers.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CREDIT_PLANNER_H_
#define VARVE_SERVER_QUEUES_SERVICE_CREDIT_PLANNER_H_

#include <cstdint>
#include <map>
#include <vector>

#include "common/base/limits.h"
#include "varve/state/v1/queue_session.pb.h"

namespace varve::server::queueing {

// Pure. A consumer normally has standing credit up to its limit, so a message reaches it in one
// hop. When several consumers share the channel's limit, credit left at an empty queue would starve
// the others. They then get credit only when their leader has reported messages, and the leader
// returns what it does not use.
class CreditPlanner {
 public:
  // `limit` 0 is none. The deliveries of a consumer that does not acknowledge are never counted.
  void Add(uint64_t consumer, uint32_t limit, bool acknowledges);
  // The consumer gets no more credit, but its deliveries may still arrive.
  void Stop(uint64_t consumer);
  void Remove(uint64_t consumer);
  void SetSharedLimit(uint32_t limit) { shared_limit_ = limit; }

  // False if the delivery exceeds a limit that was lowered, and must go back to its queue.
  [[nodiscard]] bool OnDelivery(uint64_t consumer, size_t bytes);
  // The consumer may have been removed.
  void OnSettled(uint64_t consumer);
  void OnNotice(const state::v1::QueueConsumerNotice& notice);
  void OnCreditReset(uint64_t consumer);

  // The credit to send now, which then counts as granted. The consumers share `channel_bytes`.
  std::vector<state::v1::QueueCredit> Plan(size_t channel_bytes = limits::kMiB);
  // Whether the leader sends nothing more to the consumer before the next Plan.
  [[nodiscard]] bool Spent(uint64_t consumer) const {
    const Account& account = accounts_.at(consumer);
    return account.byte_credit <= 0 || account.credit == 0;
  }

 private:
  struct Account {
    uint32_t limit = 0;
    bool acknowledges = false;
    bool stopped = false;
    bool drains = false;  // as the last credit said
    bool ready = true;    // Its queue may have messages.
    uint32_t unsettled = 0;
    uint32_t credit = 0;
    int64_t byte_credit = 0;
  };
  [[nodiscard]] static uint32_t Wanted(const Account& account);

  std::map<uint64_t, Account> accounts_;
  uint32_t shared_limit_ = 0;
  uint64_t unsettled_ = 0;    // also of consumers that were removed
  uint64_t last_served_ = 0;  // The shared limit goes round robin from here.
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CREDIT_PLANNER_H_
