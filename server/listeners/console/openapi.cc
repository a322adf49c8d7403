#include "server/listeners/console/openapi.h"

#include <google/protobuf/descriptor.pb.h>

#include <algorithm>
#include <cstdint>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "common/base/check.h"
#include "common/base/strings.h"
#include "server/api/gate.h"
#include "server/api/rpc_table.h"
#include "server/listeners/console/json_mapping.h"
#include "server/listeners/grpc/convert/failed_items.h"

namespace varve::server {
namespace {

// What the protos do not say.
constexpr char kOpenApiFrame[] = R"({
  "openapi": "3.0.3",
  "info": {"title": "varve", "version": "v1", "description":
    "The unary gRPC methods in protobuf's JSON mapping. A client certificate is a login too."},
  "security": [{}, {"password": []}, {"token": []}],
  "components": {
    "securitySchemes": {
      "password": {"type": "http", "scheme": "basic"},
      "token": {"type": "http", "scheme": "bearer"}},
    "parameters": {
      "timeout_ms": {"name": "timeout_ms", "in": "query", "schema": {"type": "integer"},
        "description": "The deadline: 30,000 by default, and at most 60,000 except for backups."},
      "text": {"name": "text", "in": "query", "schema": {"type": "boolean"},
        "description": "Returns bytes that are UTF-8 as keyText, valueText and bodyText."},
      "base64": {"name": "varve-base64", "in": "header", "schema": {"type": "boolean"},
        "description": "Allows key, value and body, which are base64, in the request."},
      "client_id": {"name": "varve-client-id", "in": "header", "schema": {"type": "string"}}}}
})";

// Adds a path for each method, and a schema for each type that the methods reach.
class OpenApiWriter {
 public:
  std::string Write() {
    google::protobuf::FileDescriptorSet files;
    VARVE_CHECK(files.ParseFromString(std::string(ApiDescriptorSet())));
    for (const auto& file : files.file()) VARVE_CHECK(pool_.BuildFile(file) != nullptr);
    for (const RpcRow& row : RpcRows())
      if (const auto served = FindUnaryMethod(row.method); served.ok())
        AddMethod(*pool_.FindMethodByName((*served)->full_name()));
    schemas_["ErrorInfo"]["properties"]["@type"] = {{"type", "string"}};
    return document_.dump(1);
  }

 private:
  using Json = nlohmann::json;
  using Field = google::protobuf::FieldDescriptor;

  template <class Element>
  static std::string CommentOf(const Element& element) {
    google::protobuf::SourceLocation source;
    element.GetSourceLocation(&source);
    const std::string text = source.leading_comments + source.trailing_comments;
    return absl::StrReplaceAll(absl::StripAsciiWhitespace(text), {{"\n ", "\n"}});
  }
  static Json Described(Json schema, const std::string& text) {
    if (text.empty()) return schema;
    // OpenAPI 3.0 ignores whatever stands beside a reference.
    if (schema.contains("$ref")) schema = {{"allOf", Json::array({schema})}};
    schema["description"] = text;
    return schema;
  }
  static Json Reference(std::string_view kind, std::string_view name) {
    return {{"$ref", StrCat("#/components/", kind, "/", name)}};
  }
  static std::string SchemaName(const std::string& full_name) {
    return absl::StrReplaceAll(full_name, {{"varve.v1.", ""}});
  }

  void AddMethod(const google::protobuf::MethodDescriptor& method) {
    const auto body = [this](const google::protobuf::Descriptor& type, const char* text) {
      return Described({{"content", {{"application/json", {{"schema", SchemaOf(type)}}}}}}, text);
    };
    const std::string service(method.service()->name());
    Json& post = document_["paths"][StrCat("/v1/", service, "/", method.name())]["post"];
    post = Described({{"operationId", method.name()}, {"tags", Json::array({service})}},
                     CommentOf(method));
    post["parameters"] = {Reference("parameters", "timeout_ms"),
                          Reference("parameters", "client_id")};
    if (RepliesWithText(method)) post["parameters"] += Reference("parameters", "text");
    if (TakesText(method)) post["parameters"] += Reference("parameters", "base64");
    post["requestBody"] = body(*method.input_type(), "");
    post["requestBody"]["required"] = true;
    post["responses"]["200"] = body(*method.output_type(), "The reply.");
    if (HasItemErrors(*method.output_type()))
      post["responses"]["422"] =
          body(*method.output_type(), "Some items failed, and their results have an error.");
    post["responses"]["default"] =
        body(*pool_.FindMessageTypeByName("varve.v1.Status"), "The call failed.");
    const Json tag = Described({{"name", service}}, CommentOf(*method.service()));
    Json& tags = document_["tags"];
    if (std::find(tags.begin(), tags.end(), tag) == tags.end()) tags += tag;
  }

  Json SchemaOf(const google::protobuf::EnumDescriptor& type) {
    Json schema = {{"type", "string"}};
    std::string text = CommentOf(type);
    for (int i = 0; i < type.value_count(); ++i) {
      schema["enum"] += type.value(i)->name();
      if (const std::string comment = CommentOf(*type.value(i)); !comment.empty())
        text += StrCat("\n- ", type.value(i)->name(), ": ", comment);
    }
    schemas_[SchemaName(std::string(type.full_name()))] = Described(schema, text);
    return Reference("schemas", SchemaName(std::string(type.full_name())));
  }

  Json SchemaOf(const google::protobuf::Descriptor& type) {
    if (type.full_name() == "google.protobuf.Any")  // Only Status.details has this type.
      return SchemaOf(*pool_.FindMessageTypeByName("varve.v1.ErrorInfo"));
    const std::string name = SchemaName(std::string(type.full_name()));
    if (!schemas_.contains(name)) {
      schemas_[name] =
          Described({{"type", "object"}, {"properties", Json::object()}}, CommentOf(type));
      for (int i = 0; i < type.field_count(); ++i)
        AddField(*type.field(i), schemas_[name]["properties"]);
    }
    return Reference("schemas", name);
  }

  // A oneof is stated in words, because generators turn oneOf into types that are hard to use.
  void AddField(const Field& field, Json& properties) {
    Json schema = ValueOf(field.is_map() ? *field.message_type()->map_value() : field);
    if (field.is_map())
      schema = {{"type", "object"}, {"additionalProperties", schema}};
    else if (field.is_repeated())
      schema = {{"type", "array"}, {"items", schema}};
    std::string text = CommentOf(field);
    if (const google::protobuf::OneofDescriptor* oneof = field.real_containing_oneof()) {
      text += text.empty() ? "Set at most one of" : "\n\nSet at most one of";
      for (int i = 0; i < oneof->field_count(); ++i)
        text += StrCat(i == 0 ? ": " : ", ", oneof->field(i)->json_name());
    }
    properties[field.json_name()] = Described(schema, text);
    if (HasTextForm(field))
      properties[StrCat(field.json_name(), "Text")] = Described(
          {{"type", "string"}},
          StrCat("Text in place of ", field.json_name(),
                 ". A reply has it only with text=true, and only if the bytes are UTF-8."));
  }

  Json ValueOf(const Field& field) {
    switch (field.cpp_type()) {
      case Field::CPPTYPE_MESSAGE:
        return SchemaOf(*field.message_type());
      case Field::CPPTYPE_ENUM:
        return SchemaOf(*field.enum_type());
      case Field::CPPTYPE_BOOL:
        return {{"type", "boolean"}};
      case Field::CPPTYPE_INT32:
        return {{"type", "integer"}, {"format", "int32"}};
      case Field::CPPTYPE_UINT32:
        return {{"type", "integer"}, {"format", "int64"}, {"minimum", 0}, {"maximum", UINT32_MAX}};
      case Field::CPPTYPE_INT64:
      case Field::CPPTYPE_UINT64:
        return {{"type", "string"}, {"format", field.cpp_type_name()}};
      case Field::CPPTYPE_FLOAT:
      case Field::CPPTYPE_DOUBLE:
        return {{"type", "number"}, {"format", field.cpp_type_name()}};
      case Field::CPPTYPE_STRING:
        break;
    }
    if (field.type() == Field::TYPE_BYTES) return {{"type", "string"}, {"format", "byte"}};
    return {{"type", "string"}};
  }

  google::protobuf::DescriptorPool pool_;
  Json document_ = Json::parse(kOpenApiFrame);
  Json& schemas_ = document_["components"]["schemas"];
};

}  // namespace

const std::string& OpenApiDocument() {
  static const std::string document = OpenApiWriter().Write();
  return document;
}

}  // namespace varve::server
