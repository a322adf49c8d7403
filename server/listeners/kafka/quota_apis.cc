// DescribeClientQuotas and AlterClientQuotas, for users and client ids.
#include <cmath>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "common/base/text.h"
#include "server/api/admin_methods.h"
#include "server/api/security_service.h"
#include "server/kafka_protocol/wire/alter_client_quotas.h"
#include "server/kafka_protocol/wire/describe_client_quotas.h"
#include "server/listeners/kafka/admin_apis.h"
#include "varve/v1/security.pb.h"

namespace varve::server::kafka {
namespace {

constexpr char kUserEntity[] = "user";
constexpr char kClientIdEntity[] = "client-id";
constexpr char kAddressEntity[] = "ip";
constexpr char kProduceRateKey[] = "producer_byte_rate";
constexpr char kConsumeRateKey[] = "consumer_byte_rate";
// Kafka's other quotas of users and client ids, which varve does not enforce.
constexpr char kRequestPercentageKey[] = "request_percentage";
constexpr char kMutationRateKey[] = "controller_mutation_rate";
// Every whole number up to this one is a double.
constexpr double kMaxByteRate = 9007199254740992.0;
enum class QuotaMatch : int8_t { kExact = 0, kDefault = 1, kAny = 2 };

struct QuotaSelection {
  struct Component {
    QuotaMatch match;
    std::string name;
  };
  std::map<std::string, Component> components;  // By entity type.
  bool strict = false;

  // `name` is that part of a quota's entity, and empty if it has none.
  [[nodiscard]] bool Matches(const std::string& type, std::string_view name) const {
    const auto found = components.find(type);
    if (found == components.end()) return !strict || name.empty();
    if (name.empty()) return false;
    const Component& wanted = found->second;
    if (wanted.match == QuotaMatch::kExact) return name == wanted.name && name != kWildcard;
    return wanted.match == QuotaMatch::kAny || name == kWildcard;
  }
  [[nodiscard]] bool Matches(const v1::Quota& quota) const {
    return Matches(kUserEntity, quota.user()) && Matches(kClientIdEntity, quota.client_id()) &&
           Matches(kAddressEntity, "");
  }
};

absl::StatusOr<QuotaSelection> ReadQuotaFilter(const wire::DescribeClientQuotasRequest& request) {
  QuotaSelection selection{{}, request.strict};
  for (const auto& component : request.components) {
    const std::string& type = component.entity_type;
    const auto match = static_cast<QuotaMatch>(component.match_type);
    if (type != kUserEntity && type != kClientIdEntity && type != kAddressEntity)
      return MakeError(Reason::INVALID_REQUEST, "there is no entity type ", QuoteText(type));
    if (match < QuotaMatch::kExact || match > QuotaMatch::kAny ||
        (match == QuotaMatch::kExact && !component.match))
      return MakeError(Reason::INVALID_REQUEST, "the filter's match type and name do not fit");
    if (!selection.components.insert({type, {match, component.match.value_or("")}}).second)
      return MakeError(Reason::INVALID_REQUEST, "the filter has the entity type ", type, " twice");
  }
  if (selection.components.contains(kAddressEntity) && selection.components.size() > 1)
    return MakeError(Reason::INVALID_REQUEST, "the entity type ip cannot be combined with another");
  return selection;
}

void RespondQuotas(Call& call, const absl::StatusOr<QuotaSelection>& selection,
                   const absl::StatusOr<v1::ListQuotasReply>& reply) {
  wire::DescribeClientQuotasResponse response;
  SetSecurityStatus(call, reply.ok() ? selection.status() : reply.status(), &response);
  if (response.error_code != ErrorCode::NONE) return call.Respond(std::move(response));
  response.entries.emplace();
  for (const v1::Quota& quota : reply->quotas()) {
    if (!selection->Matches(quota)) continue;
    wire::DescribeClientQuotasResponse::EntryData entry;
    const auto add = [&entry](const char* type, const std::string& name) {
      if (name.empty()) return;
      entry.entity.push_back({type, std::nullopt});
      if (name != kWildcard) entry.entity.back().entity_name = name;
    };
    add(kUserEntity, quota.user());
    add(kClientIdEntity, quota.client_id());
    if (quota.produce_bytes_per_second() > 0)
      entry.values.push_back(
          {kProduceRateKey, static_cast<double>(quota.produce_bytes_per_second())});
    if (quota.consume_bytes_per_second() > 0)
      entry.values.push_back(
          {kConsumeRateKey, static_cast<double>(quota.consume_bytes_per_second())});
    if (!entry.values.empty()) response.entries->push_back(std::move(entry));
  }
  call.Respond(std::move(response));
}

void HandleDescribeClientQuotas(const CallPtr& call,
                                const wire::DescribeClientQuotasRequest& request) {
  v1::ListQuotasRequest all;
  all.set_with_client_ids(true);
  Reply<v1::ListQuotasReply> reply = call->Then(
      [call, selection = ReadQuotaFilter(request)](const absl::StatusOr<v1::ListQuotasReply>& got) {
        RespondQuotas(*call, selection, got);
      });
  call->services().broker.CallAdmin(call->Context(), all, std::move(reply));
}

// Tools send all quotas of an entity at once, so one that varve does not enforce must not take the
// byte rates with it. Its key is added to `ignored`. Setting only such quotas is an error.
absl::Status ReadQuotaValues(const wire::AlterClientQuotasRequest::EntryData& entry,
                             v1::AlterQuotaRequest& alter, std::string& ignored) {
  std::set<std::string> seen;
  for (const auto& op : entry.ops) {
    const bool enforced = op.key == kProduceRateKey || op.key == kConsumeRateKey;
    if (!enforced && op.key != kRequestPercentageKey && op.key != kMutationRateKey)
      return MakeError(Reason::INVALID_REQUEST, "there is no quota ", QuoteText(op.key));
    if (!seen.insert(op.key).second)
      return MakeError(Reason::INVALID_REQUEST, "the request changes ", op.key, " twice");
    if (!enforced) {
      if (op.remove) continue;
      if (!(op.value > 0)) return MakeError(Reason::INVALID_REQUEST, op.key, " must be above 0");
      ignored += (ignored.empty() ? "" : " and ") + op.key;
      continue;
    }
    const bool valid =
        op.value >= 1 && op.value <= kMaxByteRate && op.value == std::floor(op.value);
    if (!op.remove && !valid)
      return MakeError(Reason::INVALID_REQUEST, op.key, " must be a whole number from 1 to 2^53");
    const uint64_t rate = op.remove ? uint64_t{0} : static_cast<uint64_t>(op.value);
    if (op.key == kProduceRateKey) alter.set_produce_bytes_per_second(rate);
    if (op.key == kConsumeRateKey) alter.set_consume_bytes_per_second(rate);
  }
  if (ignored.empty() || alter.has_produce_bytes_per_second() ||
      alter.has_consume_bytes_per_second())
    return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, ignored, " would have no effect: varve enforces only ",
                   kProduceRateKey, " and ", kConsumeRateKey);
}

absl::StatusOr<v1::AlterQuotaRequest> ReadQuotaChange(
    const wire::AlterClientQuotasRequest::EntryData& entry, std::string& ignored) {
  if (entry.entity.empty())
    return MakeError(Reason::INVALID_REQUEST, "the entity has neither a user nor a client id");
  v1::AlterQuotaRequest alter;
  for (const auto& part : entry.entity) {
    const std::string& type = part.entity_type;
    if (type != kUserEntity && type != kClientIdEntity)
      return MakeError(Reason::INVALID_REQUEST, "only users and client ids have quotas, not ",
                       QuoteText(type));
    std::string& name = type == kUserEntity ? *alter.mutable_user() : *alter.mutable_client_id();
    if (!name.empty())
      return MakeError(Reason::INVALID_REQUEST, "the entity has the type ", type, " twice");
    name = part.entity_name.value_or(std::string(kWildcard));
    if (part.entity_name && (name.empty() || name == kWildcard))
      return MakeError(Reason::INVALID_REQUEST, QuoteText(name), " is no ", type,
                       " name: use the default entity");
  }
  VARVE_RETURN_IF_ERROR(ReadQuotaValues(entry, alter, ignored));
  return alter;
}

void HandleAlterClientQuotas(const CallPtr& call, wire::AlterClientQuotasRequest request) {
  const auto run = [call, allowed = call->Authorize(kClusterResource),
                    validate_only = request.validate_only, context = ControllerContext(*call)](
                       const wire::AlterClientQuotasRequest::EntryData& entry,
                       wire::AlterClientQuotasResponse::EntryData* result, Task done) {
    result->entity.reserve(entry.entity.size());
    for (const auto& part : entry.entity)
      result->entity.push_back({part.entity_type, part.entity_name});
    std::string ignored;
    absl::StatusOr<v1::AlterQuotaRequest> alter =
        allowed.ok() ? ReadQuotaChange(entry, ignored) : allowed;
    SetSecurityStatus(*call, alter.status(), result);
    if (!alter.ok()) return done();
    alter->set_validate_only(validate_only);
    if (!ignored.empty())
      ignored = StrCat("the quota of user ", QuoteText(alter->user()), " and client id ",
                       QuoteText(alter->client_id()),
                       " has its byte rates, but varve neither stores nor enforces ", ignored);
    auto altered = [call, result, ignored, validate_only, done = std::move(done)](
                       const absl::StatusOr<v1::AlterQuotaReply>& quota) mutable {
      SetSecurityStatus(*call, quota.status(), result);
      if (quota.ok() && !ignored.empty()) {
        result->error_message = ignored;
        if (!validate_only && call->options().report_ignored)
          call->options().report_ignored(ignored);
      }
      done();
    };
    call->services().broker.CallAdmin(context, *std::move(alter),
                                      Reply<v1::AlterQuotaReply>(call->Then(std::move(altered))));
  };
  RespondPerItem(call, std::move(request.entries), &wire::AlterClientQuotasResponse::entries, run);
}

}  // namespace

void AddQuotaApis(ApiTable& table) {
  table.Add<wire::DescribeClientQuotasRequest>(0, 1, HandleDescribeClientQuotas);
  table.Add<wire::AlterClientQuotasRequest>(0, 1, HandleAlterClientQuotas);
}

}  // namespace varve::server::kafka
