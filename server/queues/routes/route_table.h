// RouteTable: the exchanges, bindings and policies of the cluster.
#ifndef VARVE_SERVER_QUEUES_ROUTES_ROUTE_TABLE_H_
#define VARVE_SERVER_QUEUES_ROUTES_ROUTE_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/policy_set.h"
#include "server/queues/routes/topic_trie.h"
#include "varve/state/v1/route.pb.h"

namespace varve::server::routes {

namespace pb = ::varve::state::v1;

// The topic behind an exchange name of the form varve.topic.NAME.
std::optional<std::string_view> TopicOfExchange(std::string_view exchange);
absl::Status UnknownExchange(std::string_view stored);

// The exchanges that every virtual host has.
struct PredeclaredExchange {
  const char* name;
  pb::RouteExchange::Type type;
};
inline constexpr PredeclaredExchange kPredeclaredExchanges[] = {
    {"amq.direct", pb::RouteExchange::DIRECT},
    {"amq.fanout", pb::RouteExchange::FANOUT},
    {"amq.headers", pb::RouteExchange::HEADERS},
    {"amq.match", pb::RouteExchange::HEADERS},
    {"amq.topic", pb::RouteExchange::TOPIC}};

// The key of the entity in @routes. Two bindings are the same if their keys are.
std::string KeyOf(const pb::RouteChange& change);

// The leader of @routes has one, and every broker has a copy. It has stored names (VirtualHost),
// and begins with the amq.* exchanges of "/", which are not stored. It keeps those of another
// virtual host only while they have bindings. The default exchange and varve.topic.* are not in it.
// Several threads may read it while none changes it, because only Apply matches policies.
class RouteTable {
 public:
  using Bindings = std::map<std::string, const pb::RouteBinding*>;  // by KeyOf
  struct Exchange {
    pb::RouteExchange definition;
    std::map<std::string, Bindings, std::less<>> by_routing_key;
    TopicTrie patterns;  // the routing keys of a topic exchange
    queues::PolicyRef policy;
  };

  RouteTable();
  RouteTable(RouteTable&&) noexcept = default;
  RouteTable& operator=(RouteTable&&) noexcept = default;

  // An exchange must be added before its bindings and removed after them. A change that does not
  // fit the table is ignored.
  void Apply(const pb::RouteChange& change);
  // Adds the changes that build this table from a new one.
  void Export(pb::RouteUpdate* update) const;

  // Also finds an amq.* exchange that the table does not keep, whose definition has the plain name.
  [[nodiscard]] const Exchange* Find(std::string_view name) const;
  [[nodiscard]] bool Contains(const pb::RouteBinding& binding) const;
  // The bindings to a queue, or with id 0 to an exchange.
  [[nodiscard]] std::vector<pb::RouteBinding> BindingsTo(uint64_t queue_id,
                                                         std::string_view exchange = {}) const;
  [[nodiscard]] std::vector<pb::RouteBinding> BindingsFrom(std::string_view source) const;
  // The virtual hosts other than "/" that have something in the table, and the exchanges of one.
  [[nodiscard]] std::vector<queues::VirtualHost> VirtualHosts() const;
  [[nodiscard]] std::vector<std::string> ExchangesOf(const queues::VirtualHost& host) const;

  [[nodiscard]] const queues::PolicySet& policies() const { return policies_; }
  // The policy that applies to an exchange that Find finds, or null.
  [[nodiscard]] queues::PolicyRef PolicyOf(std::string_view exchange) const;

  // For listings in pages. The bindings of one source are together.
  [[nodiscard]] const std::map<std::string, Exchange, std::less<>>& exchanges() const {
    return exchanges_;
  }
  [[nodiscard]] const std::map<std::string, pb::RouteBinding>& bindings() const {
    return bindings_;
  }
  // As BindingsTo, without a copy; null if there is none.
  [[nodiscard]] const Bindings* FindBindingsTo(uint64_t queue_id, std::string_view exchange) const {
    const auto found = by_destination_.find({queue_id, std::string(exchange)});
    return found == by_destination_.end() ? nullptr : &found->second;
  }

  [[nodiscard]] size_t exchange_count() const { return exchanges_.size(); }
  [[nodiscard]] size_t binding_count() const { return bindings_.size(); }
  // The size of the bindings, with a charge for each word of their routing keys, and of the
  // arguments of the exchanges.
  [[nodiscard]] size_t binding_bytes() const { return binding_bytes_; }

 private:
  using Destination = std::pair<uint64_t, std::string>;  // a queue id, or 0 and an exchange
  // For a predeclared exchange outside "/", its counterpart there. Otherwise null.
  static const Exchange* ModelOf(std::string_view stored);
  void ApplyPolicy(const pb::RouteChange& change);
  void AddBinding(const std::string& key, const pb::RouteBinding& binding);
  void RemoveBinding(const std::string& key);

  std::map<std::string, Exchange, std::less<>> exchanges_;
  std::map<std::string, pb::RouteBinding> bindings_;  // by KeyOf; the indexes point here
  std::map<Destination, Bindings> by_destination_;
  size_t binding_bytes_ = 0;
  queues::PolicySet policies_;
  // Of the amq.* exchanges outside "/" that have a policy, whether the table keeps them or not.
  std::map<std::string, queues::PolicyRef, std::less<>> predeclared_policies_;
};

}  // namespace varve::server::routes

#endif  // VARVE_SERVER_QUEUES_ROUTES_ROUTE_TABLE_H_
