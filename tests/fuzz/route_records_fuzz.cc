// Any keys and values as the stored records of @routes. They are refused with DATA_LOSS, or give a
// table that other brokers can copy, that routes messages, and whose bindings can all be removed.
// The input is a list of records: u8 and key, u16 (little-endian) and value.
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "server/queues/routes/route_core.h"
#include "server/queues/routes/router.h"

namespace varve::server::routes {
namespace {

std::string Exported(const RouteTable& table) {
  pb::RouteUpdate update;
  table.Export(&update);
  return update.SerializeAsString();
}

void CheckCopy(const RouteCore& core) {
  pb::RouteUpdate update;
  core.table().Export(&update);
  RouteTable copy;
  for (const pb::RouteChange& change : update.changes()) copy.Apply(change);
  VARVE_CHECK(Exported(copy) == Exported(core.table()));
}

void RouteByEachBinding(const RouteTable& table) {
  for (const auto& [key, binding] : table.bindings()) {
    pb::QueueMessage message;
    message.set_exchange(std::string(queues::PlainName(binding.source())));
    message.set_routing_key(binding.routing_key());
    *message.mutable_headers() = binding.arguments();
    Route(table, message, {}, queues::VirtualHost::Of(binding.source())).status().IgnoreError();
  }
}

void RemoveEverything(RouteCore& core) {
  std::vector<pb::RouteRequest> requests;
  for (const auto& [key, binding] : core.table().bindings())
    if (binding.queue_id() != 0) requests.emplace_back().set_drop_queue(binding.queue_id());
  for (const auto& [name, exchange] : core.table().exchanges())
    requests.emplace_back().set_delete_exchange(name);
  for (const pb::RouteRequest& request : requests) core.Execute(request).IgnoreError();
  for (const auto& [key, binding] : core.table().bindings())
    VARVE_CHECK(binding.queue_id() == 0, "a binding has outlived its queue");
  RouteCore next;
  for (const auto& [key, value] : core.TakeChanges(SIZE_MAX))
    VARVE_CHECK(!value || next.Load(key, *value).ok(), "the core wrote a malformed record");
}

void CheckRouteRecords(std::string_view input) {
  RouteCore core;
  for (ByteReader in(input); in.remaining() > 0;) {
    const std::string_view key = in.GetBytes(in.Get<uint8_t>());
    const std::string_view value = in.GetBytes(in.Get<uint16_t>());
    if (!in.ok()) break;
    const absl::Status status = core.Load(key, value);
    VARVE_CHECK(status.ok() || ReasonOf(status) == Reason::DATA_LOSS, MessageOf(status));
    if (!status.ok()) return;
  }
  CheckCopy(core);
  RouteByEachBinding(core.table());
  RemoveEverything(core);
  CheckCopy(core);
}

}  // namespace
}  // namespace varve::server::routes

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::server::routes::CheckRouteRecords({reinterpret_cast<const char*>(data), size});
  return 0;
}
