// CreditPlanner: turns the prefetch limits of a channel into credit for its consumers.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CREDIT_PLANNER_H_
#define VARVE_SERVER_QUEUES_SERVICE_CREDIT_PLANNER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "common/base/limits.h"
#include "server/queues/service/prefetch_limits.h"
#include "varve/state/v1/queue_session.pb.h"

namespace varve::server::queueing {

// Pure. A consumer normally has standing credit up to its limit, so a message reaches it in one
// hop, and the leader can let the consumers of a queue take turns.
//
// When several consumers share the channel's limit, its free part is reserved round robin for those
// whose leaders have reported messages. Each of the others gets all that is left, and has it
// withdrawn as the channel fills. Their credit overlaps, so a delivery can exceed the limit, and
// then goes back.
class CreditPlanner {
 public:
  // `limit` 0 is none. The deliveries of a consumer that does not acknowledge are never counted.
  void Add(uint64_t consumer, uint32_t limit, bool acknowledges);
  // The consumer gets no more credit, but its deliveries may still arrive.
  void Stop(uint64_t consumer);
  void Remove(uint64_t consumer);
  void SetSharedLimit(SharedLimit limit) { shared_ = limit; }

  // False if the delivery must go back to its queue. It is then not counted.
  [[nodiscard]] bool OnDelivery(uint64_t consumer, size_t bytes);
  // The consumer may have been removed.
  void OnSettled(uint64_t consumer);
  // A delivery goes back to its queue. Until the matching EndReturn, the consumer's later
  // deliveries follow it, so that they do not overtake it.
  void BeginReturn(uint64_t consumer) { ++accounts_.at(consumer).returning; }
  void EndReturn(uint64_t consumer);
  void OnNotice(const state::v1::QueueConsumerNotice& notice);
  void OnCreditReset(uint64_t consumer);

  // The credit to send now, which then counts as granted. The consumers share `channel_bytes`.
  std::vector<state::v1::QueueCredit> Plan(MonoTime now, size_t channel_bytes = limits::kMiB);
  // When to plan again, if the last Plan has put a withdrawal off.
  [[nodiscard]] std::optional<MonoTime> next_plan() const { return next_plan_; }
  // Whether the consumer's last delivery has used its credit up.
  [[nodiscard]] bool Spent(uint64_t consumer) const {
    const Account& account = accounts_.at(consumer);
    return account.byte_credit <= 0 || account.credit <= 0;
  }

 private:
  struct Account {
    uint32_t limit = 0;
    bool acknowledges = false;
    bool stopped = false;
    bool drains = false;  // These two are as the leader has them.
    bool overlaps = false;
    bool ready = false;  // Its leader has reported messages.
    uint32_t returning = 0;
    int64_t unsettled = 0;
    int64_t credit = 0;  // negative if withdrawn credit was used
    int64_t byte_credit = 0;
    int64_t planned = 0;  // the credit that it has after this Plan
  };
  // Whether the account competes with others for the channel's limit.
  [[nodiscard]] bool Shares(const Account& account) const;
  // Whether its credit is a part of that limit that no other account gets.
  [[nodiscard]] bool Reserves(const Account& account) const;
  // The most credit that it may have, apart from the channel's limit.
  [[nodiscard]] int64_t Room(const Account& account) const;
  // Plans the accounts that reserve, and returns what they leave of the channel's limit.
  int64_t PlanReserved();
  void PlanStanding(int64_t spare, MonoTime now);
  std::optional<state::v1::QueueCredit> Grant(Account& account, int64_t byte_window);

  std::map<uint64_t, Account> accounts_;
  size_t acknowledging_ = 0;
  SharedLimit shared_;
  int64_t unsettled_ = 0;     // also of consumers that were removed
  uint64_t last_served_ = 0;  // The shared limit goes round robin from here.
  MonoTime next_withdrawal_;
  std::optional<MonoTime> next_plan_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CREDIT_PLANNER_H_
