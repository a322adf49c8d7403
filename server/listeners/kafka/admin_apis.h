// What the handlers of Kafka's admin APIs share.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_ADMIN_APIS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_ADMIN_APIS_H_

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/api/controller_call.h"
#include "server/api/messages.h"
#include "server/kafka_protocol/config_source.h"
#include "server/listeners/kafka/api_table.h"

namespace varve::server::kafka {

inline int8_t ConfigSourceOf(const TopicSetting& setting) {
  if (setting.from_cluster) return kClusterConfigSource;
  return setting.is_default ? kDefaultConfigSource : kTopicConfigSource;
}

// One context for all items of a request, which forwards them to the controller. Clients send a
// timeout of 0 or less for "do not wait"; they get the result within the default timeout instead.
RequestContext ControllerContext(const Call& call, int32_t timeout_ms = 0);
// For a request that only makes look-ups. Closes the connection if the broker does not serve, which
// makes the client try another one.
bool AdmitLookUp(Call& call);
// A negative broker id becomes node 0, which no broker has.
google::protobuf::RepeatedField<uint32_t> NodesOfBrokerIds(const std::vector<int32_t>& broker_ids);

// Fills in a result's error_code and error_message.
template <class Result>
void SetAdminError(ErrorCode code, std::string message, Result* result) {
  result->error_code = code;
  result->error_message = std::move(message);
}
template <class Result>
void SetAdminStatus(const Call& call, const absl::Status& status, Result* result,
                    std::initializer_list<ErrorOverride> overrides = {}) {
  result->error_code = call.Error(status, overrides);
  result->error_message = ErrorMessage(status);
}
// For the result of a call of the SecurityService.
template <class Result>
void SetSecurityStatus(const Call& call, const absl::Status& status, Result* result) {
  SetAdminStatus(call, status, result,
                 {{Reason::UNSUPPORTED_FEATURE, ErrorCode::POLICY_VIOLATION},
                  {Reason::TLS_REQUIRED, ErrorCode::POLICY_VIOLATION}});
}

// Keeps the first item of each key and returns the keys that occurred more than once. Kafka answers
// a repeated item once, with an error.
template <class Item, class KeyOf>
auto RemoveRepeated(std::vector<Item>* items, KeyOf key_of) {
  using Key = decltype(key_of(items->front()));
  std::set<Key> seen, repeated;
  std::vector<Item> kept;
  for (Item& item : *items) {
    Key key = key_of(item);
    if (seen.insert(key).second) {
      kept.push_back(std::move(item));
    } else {
      repeated.insert(std::move(key));
    }
  }
  *items = std::move(kept);
  return repeated;
}

// Calls `run(item, &result, done)` for each item, as ForEachItem does, and responds with the
// results in `field`, in the order of the items. Item and result stay valid until `done` is called.
template <class Response, class Item, class Result, class Run>
void RespondPerItem(const CallPtr& call, std::vector<Item> items,
                    std::vector<Result> Response::*field, Run run) {
  const auto state =
      std::make_shared<std::pair<std::vector<Item>, Response>>(std::move(items), Response{});
  (state->second.*field).resize(state->first.size());
  ForEachItem(
      state->first.size(),
      [state, field, run](size_t i, Task done) {
        run(state->first[i], &(state->second.*field)[i],
            [state, done = std::move(done)]() mutable { done(); });
      },
      [call, state] { call->Respond(std::move(state->second)); });
}

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_ADMIN_APIS_H_
