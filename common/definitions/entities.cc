#include "common/definitions/entities.h"

#include <algorithm>
#include <limits>
#include <vector>

#include "common/base/error.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::definitions {

Json ToJson(const Omission& omission) {
  return {{"kind", omission.kind},
          {"vhost", omission.virtual_host},
          {"name", omission.name},
          {"reason", omission.reason}};
}

std::string Describe(std::string_view kind, std::string_view virtual_host, std::string_view name) {
  return StrCat(EscapeText(kind, 64), name.empty() ? "" : " " + QuoteText(name),
                virtual_host.empty() ? "" : " in virtual host " + QuoteText(virtual_host));
}

v1::CreateQueueRequest ReadQueue(const EntityName& name, bool durable, Fields& fields) {
  v1::CreateQueueRequest request;
  request.set_virtual_host(name.virtual_host);
  if (name.virtual_host != "/") request.add_required_features("virtual_hosts");
  request.set_queue(name.name);
  request.set_transient(!fields.Flag("durable", durable));
  request.set_auto_delete(fields.Flag("auto_delete", false));
  fields.Table("arguments", request.mutable_arguments());
  // A queue that was exported with safe defaults has no type unless it names one.
  const auto defaults = request.arguments().find("x-varve-defaults");
  request.set_classic_by_default(defaults == request.arguments().end() ||
                                 defaults->second.text() != "safe");
  // Some clients and releases write the type beside the arguments.
  const std::string type = fields.Text("type", "classic");
  if (type != "classic" && !type.empty() && !request.arguments().contains("x-queue-type"))
    (*request.mutable_arguments())["x-queue-type"].set_text(type);
  return request;
}

v1::CreateExchangeRequest ReadExchange(const EntityName& name, bool durable, Fields& fields) {
  v1::CreateExchangeRequest request;
  v1::Exchange& exchange = *request.mutable_exchange();
  exchange.set_virtual_host(name.virtual_host);
  exchange.set_name(name.name);
  exchange.set_type(fields.Text("type", "direct"));
  exchange.set_durable(fields.Flag("durable", durable));
  exchange.set_auto_delete(fields.Flag("auto_delete", false));
  exchange.set_internal(fields.Flag("internal", false));
  fields.Table("arguments", exchange.mutable_arguments());
  return request;
}

v1::SetPolicyRequest ReadPolicy(const EntityName& name, Fields& fields) {
  using Limits = std::numeric_limits<int32_t>;
  v1::SetPolicyRequest request;
  v1::Policy& policy = *request.mutable_policy();
  policy.set_virtual_host(name.virtual_host);
  policy.set_name(name.name);
  policy.set_pattern(fields.Text("pattern"));
  policy.set_apply_to(fields.Text("apply-to", "all"));
  policy.set_priority(
      static_cast<int32_t>(fields.Number("priority", Limits::min(), Limits::max(), 0)));
  fields.Require("definition");
  fields.Table("definition", policy.mutable_definition());
  return request;
}

v1::CreateVirtualHostRequest ReadVirtualHost(const std::string& name, Fields& fields) {
  Fields metadata(fields.Object("metadata"));
  const auto holder = [&](const std::string& key) -> Fields& {
    return fields.Has(key) ? fields : metadata;
  };
  v1::CreateVirtualHostRequest request;
  request.set_virtual_host(name);
  v1::VirtualHostSettings& settings = *request.mutable_settings();
  settings.set_description(holder("description").Text("description", ""));
  v1::VirtualHostSettings::Tags& tags = *settings.mutable_tags();
  for (const std::string& tag : holder("tags").Words("tags")) tags.add_names(tag);
  // RabbitMQ 3.11 wrote the name without underscores, and some releases export "undefined".
  const std::string type =
      holder("default_queue_type").Text("default_queue_type", fields.Text("defaultqueuetype", ""));
  if (!type.empty() && type != "undefined") settings.set_default_queue_type(type);
  const std::string protection = "protected_from_deletion";
  if (holder(protection).Has(protection))
    settings.set_protected_from_deletion(holder(protection).Flag(protection, false));
  // An older broker ignores the settings, and can still create a virtual host that needs none.
  request.set_description(settings.description());
  if (tags.names_size() > 0 || type == "quorum" || settings.protected_from_deletion())
    request.add_required_features("virtual_host_settings");
  if (!metadata.status().ok())
    fields.Refuse("metadata", StrCat("is not valid: ", MessageOf(metadata.status())));
  return request;
}

v1::CreateVirtualHostRequest RequestFor(const v1::VirtualHost& host) {
  Json json = ToJson(host);
  json["protected_from_deletion"] = host.protected_from_deletion();
  Fields fields(json);
  return ReadVirtualHost(host.name(), fields);
}

Json ToJson(const v1::VirtualHost& host) {
  Json json = Json::object();
  json["description"] = host.description();
  json["tags"] = std::vector<std::string>(host.tags().begin(), host.tags().end());
  json["default_queue_type"] = host.default_queue_type() == "quorum" ? "quorum" : "classic";
  if (host.protected_from_deletion()) json["protected_from_deletion"] = true;
  json["metadata"] = Json(json);
  json["name"] = host.name();
  return json;
}

Json ToJson(const v1::Queue& queue) {
  Json json = Json::object();
  json["name"] = queue.name();
  json["vhost"] = HostName(queue.virtual_host());
  json["durable"] = queue.durable();
  json["auto_delete"] = queue.auto_delete();
  json["arguments"] = TableToJson(queue.arguments());
  return json;
}

Json ToJson(const v1::Exchange& exchange) {
  return {{"name", exchange.name()},
          {"vhost", HostName(exchange.virtual_host())},
          {"type", exchange.type()},
          {"durable", exchange.durable()},
          {"auto_delete", exchange.auto_delete()},
          {"internal", exchange.internal()},
          {"arguments", TableToJson(exchange.arguments())}};
}

Json ToJson(const v1::Binding& binding) {
  Json json = Json::object();
  json["source"] = binding.source();
  json["vhost"] = HostName(binding.virtual_host());
  json["destination"] = binding.destination();
  json["destination_type"] = binding.to_exchange() ? "exchange" : "queue";
  json["routing_key"] = binding.routing_key();
  json["arguments"] = TableToJson(binding.arguments());
  return json;
}

Json ToJson(const v1::Policy& policy) {
  return {{"name", policy.name()},
          {"vhost", HostName(policy.virtual_host())},
          {"pattern", policy.pattern()},
          {"apply-to", policy.apply_to().empty() ? "all" : policy.apply_to()},
          {"priority", policy.priority()},
          {"definition", TableToJson(policy.definition())}};
}

bool IsSharedSetting(std::string_view key) {
  constexpr std::string_view kKeys[] = {"alternate-exchange",
                                        "consumer-timeout",
                                        "dead-letter-exchange",
                                        "dead-letter-routing-key",
                                        "dead-letter-strategy",
                                        "delivery-limit",
                                        "expires",
                                        "max-length",
                                        "max-length-bytes",
                                        "message-ttl",
                                        "overflow"};
  return std::ranges::find(kKeys, key) != std::end(kKeys);
}

}  // namespace varve::definitions
