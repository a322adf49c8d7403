// RequestScope: what admission control must know of a request before any handler sees it.
#ifndef VARVE_SERVER_API_REQUEST_SCOPE_H_
#define VARVE_SERVER_API_REQUEST_SCOPE_H_

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "server/api/access.h"
#include "server/api/client_share.h"

namespace varve::server {

struct Rights;

// The views point into the request, and are valid during Gate::Admit only.
struct RequestScope {
  // Other text that the broker stores or echoes. It must be UTF-8.
  struct Text {
    std::string_view what;  // for the error: "the member name"
    std::string_view text;
    size_t max_bytes;
  };

  // An empty name adds nothing: the request's handler decides what that means.
  RequestScope& AddTopic(std::string_view name);
  RequestScope& AddGroup(std::string_view name);
  RequestScope& AddTransactionalId(std::string_view name);
  RequestScope& AddQueue(std::string_view name);
  RequestScope& AddExchange(std::string_view name);
  // `count` partitions of a topic, each of which gets a result of its own.
  RequestScope& AddItems(std::string_view topic, size_t count = 1);

  std::vector<Resource> resources = {};  // none: the cluster as a whole
  std::vector<Text> texts = {};
  size_t items = 0;  // at most limits::kMaxRequestItems are admitted
  size_t bytes = 0;  // the memory that the request holds while it is in flight
  MemoryUse use = MemoryUse::kRequests;
  // Replaces the rights of the Rpc's row, for a request that is counted as that Rpc but differs.
  const Rights* rights = nullptr;
};

// The bytes that a record holds in memory.
size_t MemoryOf(const struct PlainRecord& record);

// The same for all records of a request.
size_t RecordBytesOf(const struct ProduceRequest& request);

// The scope of one page of a listing.
RequestScope PageScope(std::string_view token);

// Every request struct has an overload; a handler does not compile without it.
RequestScope ScopeOf(const struct ProduceRequest& request);
RequestScope ScopeOf(const struct InitProducerRequest& request);
RequestScope ScopeOf(const struct FetchRequest& request);
RequestScope ScopeOf(const struct ListOffsetsRequest& request);

RequestScope ScopeOf(const struct HeartbeatRequest& request);
RequestScope ScopeOf(const struct LeaveGroupRequest& request);
RequestScope ScopeOf(const struct CommitOffsetsRequest& request);
RequestScope ScopeOf(const struct FetchOffsetsRequest& request);
RequestScope ScopeOf(const struct DescribeGroupRequest& request);

RequestScope ScopeOf(const struct EndTransactionRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_REQUEST_SCOPE_H_
