#include "server/api/controller_call.h"

#include <string>

#include "common/base/check.h"

namespace varve::server {
namespace {

const google::protobuf::OneofDescriptor* ControllerRequestFields() {
  return ControllerCall::descriptor()->FindOneofByName("request");
}

}  // namespace

ControllerCall CallWith(const google::protobuf::Message& request) {
  const google::protobuf::OneofDescriptor* fields = ControllerRequestFields();
  ControllerCall call;
  for (int i = 0; i < fields->field_count(); ++i)
    if (fields->field(i)->message_type() == request.GetDescriptor())
      ControllerCall::GetReflection()->MutableMessage(&call, fields->field(i))->CopyFrom(request);
  VARVE_CHECK(call.request_case() != ControllerCall::REQUEST_NOT_SET, "a ControllerCall has no ",
              request.GetTypeName());
  return call;
}

ControllerCall EnsureTopicCall(std::string_view name, uint32_t partitions) {
  ControllerCall call;
  call.mutable_ensure_topic()->set_name(std::string(name));
  call.mutable_ensure_topic()->set_partitions(partitions);
  return call;
}

void AddSetting(std::string_view name, std::string_view value, SettingMessages* settings) {
  v1::TopicSetting* added = settings->Add();
  added->set_name(std::string(name));
  added->set_value(std::string(value));
}

void SetAuthor(const Author& author, ControllerCall* call) {
  if (author == Author{}) return call->clear_author();
  internal::v1::CallAuthor* out = call->mutable_author();
  out->set_user(author.user);
  out->set_client_id(author.client_id);
  out->set_protocol(author.protocol);
  out->set_address(author.address);
}

const google::protobuf::FieldDescriptor* RequestFieldOf(const ControllerCall& call) {
  return ControllerCall::GetReflection()->GetOneofFieldDescriptor(call, ControllerRequestFields());
}

bool OnlyValidates(const ControllerCall& call) {
  const google::protobuf::FieldDescriptor* field = RequestFieldOf(call);
  if (field == nullptr) return false;
  const auto& request = ControllerCall::GetReflection()->GetMessage(call, field);
  const auto* flag = field->message_type()->FindFieldByName("validate_only");
  return flag != nullptr && request.GetReflection()->GetBool(request, flag);
}

Author AuthorOf(const ControllerCall& call) {
  const internal::v1::CallAuthor& author = call.author();
  return {author.user(), author.client_id(), author.protocol(), author.address()};
}

std::vector<NodeId> NodesOf(const google::protobuf::RepeatedField<uint32_t>& nodes) {
  return std::vector<NodeId>(nodes.begin(), nodes.end());
}

std::vector<std::vector<NodeId>> AssignmentsOf(const ControllerCall& call) {
  std::vector<std::vector<NodeId>> assignments;
  assignments.reserve(static_cast<size_t>(call.kafka().assignments_size()));
  for (const internal::v1::NodeList& list : call.kafka().assignments())
    assignments.push_back(NodesOf(list.nodes()));
  return assignments;
}

}  // namespace varve::server
