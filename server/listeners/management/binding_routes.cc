// /api/bindings, and the bindings below /api/queues and /api/exchanges
#include <optional>
#include <utility>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/crc32c.h"
#include "common/http/url.h"
#include "server/listeners/management/listing.h"

namespace varve::server::management {
namespace {

// As RabbitMQ does it: "~" is escaped too, and a space becomes `space`.
std::string RabbitEncoded(std::string_view text, std::string_view space = "%20") {
  return absl::StrReplaceAll(PercentEncoded(text), {{"~", "%7E"}, {"%20", ToAbsl(space)}});
}

// Tells the bindings between two ends apart. Clients keep it, so it must never change.
std::string PropertiesKey(const v1::Binding& binding) {
  const std::string key = RabbitEncoded(binding.routing_key(), "+");
  if (binding.arguments().empty()) return key.empty() ? "~" : key;
  const uint32_t hash = Crc32c(definitions::Dump(definitions::TableToJson(binding.arguments())));
  return absl::StrCat(key, "~", absl::Hex(hash, absl::kZeroPad8));
}

Json BindingJson(const v1::Binding& binding) {
  Json json = ToJson(binding);
  json["properties_key"] = PropertiesKey(binding);
  return json;
}

// The implicit bindings of the default exchange to all queues, or to one.
ItemSource DefaultBindings(const std::string& virtual_host, std::optional<std::string> only = {}) {
  const auto visit_queue = [](const v1::Queue& queue, ItemVisitor visit) {
    visit("", [&] {
      v1::Binding binding;
      binding.set_virtual_host(queue.virtual_host());
      binding.set_destination(queue.name());
      binding.set_routing_key(queue.name());
      return BindingJson(binding);
    });
  };
  if (!only)
    return PagedSource<v1::ListQueuesReply>(
        ListingOf<v1::ListQueuesRequest>(virtual_host),
        [visit_queue](const v1::ListQueuesReply& page, ItemVisitor visit) {
          for (const v1::Queue& queue : page.queues()) visit_queue(queue, visit);
        });
  v1::DescribeQueueRequest request;
  request.set_virtual_host(virtual_host);
  request.set_queue(*only);
  return [request, visit_queue](Backend& cluster, ItemVisitor visit) -> absl::StatusOr<bool> {
    VARVE_ASSIGN_OR_RETURN(const auto described, cluster.Call<v1::DescribeQueueReply>(request));
    visit_queue(described.queue(), visit);
    return false;
  };
}

// A queue and an exchange may have the same name, which `to_exchange` tells apart.
ItemSource StoredBindings(v1::ListBindingsRequest request, std::optional<bool> to_exchange = {}) {
  return PagedSource<v1::ListBindingsReply>(
      std::move(request), [to_exchange](const v1::ListBindingsReply& page, ItemVisitor visit) {
        for (const v1::Binding& binding : page.bindings())
          if (binding.to_exchange() == to_exchange.value_or(binding.to_exchange()))
            visit("", [&] { return BindingJson(binding); });
      });
}

HttpResult GetBindings(ApiCall& call) {
  const std::string host = call.virtual_host();
  return ListAnswer(call, Concatenation(DefaultBindings(host),
                                        StoredBindings(ListingOf<v1::ListBindingsRequest>(host))));
}

HttpResult GetQueueBindings(ApiCall& call) {
  auto request = ListingOf<v1::ListBindingsRequest>(call.names[0]);
  request.set_destination(call.names[1]);
  return ListAnswer(call, Concatenation(DefaultBindings(call.names[0], call.names[1]),
                                        StoredBindings(std::move(request), false)));
}

HttpResult GetSourceBindings(ApiCall& call) {
  auto request = ListingOf<v1::ListBindingsRequest>(call.names[0]);
  request.set_source(ExchangeInPath(call.names[1]));
  if (request.source().empty()) return ListAnswer(call, DefaultBindings(call.names[0]));
  return ListAnswer(call, StoredBindings(std::move(request)));
}

HttpResult GetDestinationBindings(ApiCall& call) {
  auto request = ListingOf<v1::ListBindingsRequest>(call.names[0]);
  request.set_destination(ExchangeInPath(call.names[1]));
  return ListAnswer(call, StoredBindings(std::move(request), true));
}

// Of the path bindings/VHOST/e/SOURCE/KIND/DESTINATION.
absl::StatusOr<v1::Binding> EndsInPath(const ApiCall& call) {
  if (call.names[2] != "q" && call.names[2] != "e")
    return MakeError(Reason::INVALID_REQUEST, "the kind of the destination must be q or e");
  v1::Binding binding;
  binding.set_virtual_host(call.names[0]);
  binding.set_source(ExchangeInPath(call.names[1]));
  binding.set_to_exchange(call.names[2] == "e");
  binding.set_destination(binding.to_exchange() ? ExchangeInPath(call.names[3]) : call.names[3]);
  return binding;
}

v1::ListBindingsRequest ListingBetween(const v1::Binding& ends) {
  auto request = ListingOf<v1::ListBindingsRequest>(ends.virtual_host());
  request.set_source(ends.source());
  request.set_destination(ends.destination());
  return request;
}

HttpResult GetBindingsBetween(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const v1::Binding ends, EndsInPath(call));
  if (ends.source().empty() && !ends.to_exchange())
    return ListAnswer(call, DefaultBindings(ends.virtual_host(), ends.destination()));
  return ListAnswer(call, StoredBindings(ListingBetween(ends), ends.to_exchange()));
}

HttpResult PostBinding(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json body, call.TakeJson());
  Fields fields(body);
  v1::CreateBindingRequest request;
  v1::Binding& binding = *request.mutable_binding();
  VARVE_ASSIGN_OR_RETURN(binding, EndsInPath(call));
  binding.set_routing_key(fields.Text("routing_key", ""));
  fields.Table("arguments", binding.mutable_arguments());
  VARVE_RETURN_IF_ERROR(fields.status());
  VARVE_RETURN_IF_ERROR(call.cluster->Perform(request));
  HttpResponse response = DoneAnswer(/*created=*/true);
  // Terraform takes the binding's id from here.
  std::string key;
  for (const absl::string_view part : absl::StrSplit(PropertiesKey(binding), '~'))
    key += RabbitEncoded(ToStd(part)) + "~";
  key.pop_back();
  response.headers["Location"] = StrCat(RabbitEncoded(binding.destination()), "/", key);
  return response;
}

absl::StatusOr<std::optional<v1::Binding>> FindBindingInPath(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const v1::Binding ends, EndsInPath(call));
  const std::string& key = call.names[4];
  std::optional<v1::Binding> found, by_routing_key;
  VARVE_RETURN_IF_ERROR(definitions::VisitAllPages<v1::ListBindingsReply>(
      *call.cluster, ListingBetween(ends), [&](const v1::ListBindingsReply& page) {
        for (const v1::Binding& binding : page.bindings()) {
          if (binding.to_exchange() != ends.to_exchange()) continue;
          if (PropertiesKey(binding) == key) found = binding;
          // RabbitMQ decodes the key, so it also finds one that a user has not encoded twice.
          if (binding.arguments().empty() && binding.routing_key() == key) by_routing_key = binding;
        }
      }));
  return found ? found : by_routing_key;
}

HttpResult GetBinding(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<v1::Binding> binding, FindBindingInPath(call));
  return binding ? ObjectAnswer(call, BindingJson(*binding)) : NotFoundAnswer();
}

HttpResult RemoveBinding(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<v1::Binding> binding, FindBindingInPath(call));
  if (!binding) return NotFoundAnswer();
  v1::DeleteBindingRequest request;
  *request.mutable_binding() = *binding;
  return PerformAndAnswer(call, request);
}

constexpr Route kBindingRoutes[] = {
    {"GET", "bindings", GetBindings},
    {"GET", "bindings/*", GetBindings},
    {"GET", "bindings/*/e/*/*/*", GetBindingsBetween},
    {"POST", "bindings/*/e/*/*/*", PostBinding},
    {"GET", "bindings/*/e/*/*/*/*", GetBinding},
    {"DELETE", "bindings/*/e/*/*/*/*", RemoveBinding},
    {"GET", "queues/*/*/bindings", GetQueueBindings},
    {"GET", "exchanges/*/*/bindings/source", GetSourceBindings},
    {"GET", "exchanges/*/*/bindings/destination", GetDestinationBindings}};

}  // namespace

std::span<const Route> BindingRoutes() { return kBindingRoutes; }

}  // namespace varve::server::management
