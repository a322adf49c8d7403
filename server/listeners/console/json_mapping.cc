#include "server/listeners/console/json_mapping.h"

#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver.h>
#include <google/protobuf/util/type_resolver_util.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/gate.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {
namespace {

namespace mapping = google::protobuf::util;

constexpr char kTypeUrlHost[] = "type.googleapis.com";

// A Status names its details google.rpc.ErrorInfo, of which this program has only its own copy.
class ErrorInfoResolver final : public mapping::TypeResolver {
 public:
  // Older versions of protobuf have a status type of their own.
  using Result = decltype(std::declval<mapping::TypeResolver&>().ResolveEnumType("", nullptr));

  Result ResolveMessageType(const std::string& url, google::protobuf::Type* type) override {
    const bool error_info = url == StrCat(kTypeUrlHost, "/google.rpc.ErrorInfo");
    return pool_->ResolveMessageType(error_info ? StrCat(kTypeUrlHost, "/varve.v1.ErrorInfo") : url,
                                     type);
  }
  Result ResolveEnumType(const std::string& url, google::protobuf::Enum* type) override {
    return pool_->ResolveEnumType(url, type);
  }

 private:
  const std::unique_ptr<mapping::TypeResolver> pool_{mapping::NewTypeResolverForDescriptorPool(
      kTypeUrlHost, google::protobuf::DescriptorPool::generated_pool())};
};

std::string TypeUrlOf(const google::protobuf::Descriptor& type) {
  return StrCat(kTypeUrlHost, "/", type.full_name());
}

// Protobuf 26 renamed the option.
template <class Options>
Options WithDefaultValues() {
  Options options;
  if constexpr (requires { options.always_print_fields_with_no_presence; })
    options.always_print_fields_with_no_presence = true;
  else
    options.always_print_primitive_fields = true;
  return options;
}

}  // namespace

absl::StatusOr<const google::protobuf::MethodDescriptor*> FindUnaryMethod(std::string_view name) {
  std::string full_name(name);
  std::ranges::replace(full_name, '/', '.');
  const google::protobuf::MethodDescriptor* method = nullptr;
  if (std::ranges::find(RpcRows(), name, &RpcRow::method) != RpcRows().end())
    method = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(full_name);
  if (method == nullptr || method->client_streaming() || method->server_streaming())
    return MakeError(Reason::INVALID_REQUEST, "there is no unary method ", QuoteText(name));
  return method;
}

absl::StatusOr<std::string> JsonToWire(const google::protobuf::Descriptor& type,
                                       const std::string& json) {
  ErrorInfoResolver resolver;
  std::string wire;
  const auto status = mapping::JsonToBinaryString(&resolver, TypeUrlOf(type), json, &wire);
  if (status.ok()) return wire;
  return MakeError(Reason::INVALID_REQUEST, "the body is no valid ", type.name(), ": ",
                   EscapeText(std::string(status.message()), 300));
}

absl::StatusOr<std::string> WireToJson(const google::protobuf::Descriptor& type,
                                       const std::string& wire) {
  ErrorInfoResolver resolver;
  std::string json;
  const auto status = mapping::BinaryToJsonString(&resolver, TypeUrlOf(type), wire, &json,
                                                  WithDefaultValues<mapping::JsonPrintOptions>());
  if (status.ok()) return json;
  return MakeError(Reason::INTERNAL, "a ", type.name(),
                   " cannot be written as JSON: ", EscapeText(std::string(status.message()), 300));
}

std::string StatusToJson(const absl::Status& status) {
  varve::v1::Status encoded;
  EncodeStatus(status, &encoded);
  return WireToJson(*varve::v1::Status::descriptor(), encoded.SerializeAsString()).value_or("{}");
}

}  // namespace varve::server
