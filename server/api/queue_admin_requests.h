// The requests and replies of the QueueService that only operators need.
#ifndef VARVE_SERVER_API_QUEUE_ADMIN_REQUESTS_H_
#define VARVE_SERVER_API_QUEUE_ADMIN_REQUESTS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/api/queue_requests.h"
#include "varve/state/v1/queue_consumer.pb.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {

inline constexpr uint32_t kMaxAdminPage = 1'000;

struct AdminPage {
  std::string token = {};          // of the previous reply; empty: the first page
  uint32_t limit = kMaxAdminPage;  // 1 to kMaxAdminPage. A page also ends at about 1 MiB.
  bool all_virtual_hosts = false;  // instead of the connection's
};

struct CreateExchangeRequest {
  DeclareExchangeRequest exchange;
  bool validate_only = false;
};

struct ListExchangesRequest {
  std::string prefix = {};
  AdminPage page = {};
};
struct ListedExchange {
  std::string virtual_host;
  DeclareExchangeRequest definition;
  std::string policy = {};
};
struct ListExchangesReply {
  std::vector<ListedExchange> exchanges;
  std::string next_token;  // empty: no more
};

struct ListBindingsRequest {
  std::optional<std::string> source = {};
  std::optional<std::string> destination = {};  // a queue or an exchange
  AdminPage page = {};
};
struct ListedBinding {
  std::string virtual_host;
  BindingSpec binding;
};
struct ListBindingsReply {
  std::vector<ListedBinding> bindings;
  std::string next_token;
};

struct ListConsumersRequest {
  std::string queue = {};  // empty: every queue
  AdminPage page = {};
};
struct ListConsumersReply {
  std::vector<state::v1::ConsumerInfo> consumers;  // with the stored names of their queues
  std::string next_token;
  std::vector<uint32_t> unreachable_nodes;
};

// The names are plain ones.
struct PreviewPoliciesRequest {
  std::vector<state::v1::QueuePolicy> set = {};
  std::vector<std::string> deleted = {};
  bool keep_unknown_keys = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_QUEUE_ADMIN_REQUESTS_H_
