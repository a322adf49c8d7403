#include "common/definitions/cluster_calls.h"

#include <google/protobuf/descriptor.h>

#include <utility>

#include "common/base/check.h"

namespace varve::definitions {

std::string MethodOf(const google::protobuf::Message& request) {
  const google::protobuf::Descriptor* type = request.GetDescriptor();
  VARVE_CHECK(type->file()->service_count() == 1, "a proto file of the API has one service");
  const google::protobuf::ServiceDescriptor* service = type->file()->service(0);
  std::string name;
  for (int i = 0; i < service->method_count(); ++i)
    if (service->method(i)->input_type() == type) name = service->method(i)->name();
  VARVE_CHECK(!name.empty(), "the message is no request");
  return StrCat(service->full_name(), "/", name);
}

ClusterCalls::Answer ClusterCalls::CallOne(const google::protobuf::Message& request) {
  const std::string bytes = request.SerializeAsString();
  return std::move(CallAll(MethodOf(request), {&bytes, 1}).front());
}

}  // namespace varve::definitions
