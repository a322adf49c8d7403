// Builds and reads a ControllerCall, whose fields controller_call.proto describes.
#ifndef VARVE_SERVER_API_CONTROLLER_CALL_H_
#define VARVE_SERVER_API_CONTROLLER_CALL_H_

#include <cstdint>
#include <string_view>
#include <vector>

#include "common/base/types.h"
#include "server/api/author.h"
#include "varve/internal/v1/controller_call.pb.h"

namespace varve::server {

using internal::v1::ControllerCall;
using internal::v1::KafkaOptions;
using SettingMessages = google::protobuf::RepeatedPtrField<v1::TopicSetting>;

// The request must be of a type that ControllerCall.request lists.
ControllerCall CallWith(const google::protobuf::Message& request);
ControllerCall EnsureTopicCall(std::string_view name, uint32_t partitions = 0);
void AddSetting(std::string_view name, std::string_view value, SettingMessages* settings);
void SetAuthor(const Author& author, ControllerCall* call);

// Returns the field that holds the request, or null if there is none.
const google::protobuf::FieldDescriptor* RequestFieldOf(const ControllerCall& call);
// Whether the request has the field validate_only, and sets it.
bool OnlyValidates(const ControllerCall& call);
Author AuthorOf(const ControllerCall& call);
std::vector<NodeId> NodesOf(const google::protobuf::RepeatedField<uint32_t>& nodes);
std::vector<std::vector<NodeId>> AssignmentsOf(const ControllerCall& call);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_CONTROLLER_CALL_H_
