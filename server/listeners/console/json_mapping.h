// The messages of varve.v1 in protobuf's JSON mapping. All functions are thread-safe.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_JSON_MAPPING_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_JSON_MAPPING_H_

#include <google/protobuf/descriptor.h>

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace varve::server {

// `name` is like "varve.v1.LogService/Fetch". INVALID_REQUEST unless it is a unary method that has
// a row in the table of rights.
absl::StatusOr<const google::protobuf::MethodDescriptor*> FindUnaryMethod(std::string_view name);

// Whether the bytes of `field` may also be given as text, under its JSON name followed by "Text".
bool HasTextForm(const google::protobuf::FieldDescriptor& field);
// Whether replies of the method have such fields.
bool RepliesWithText(const google::protobuf::MethodDescriptor& method);
// Whether requests of the method have such fields.
bool TakesText(const google::protobuf::MethodDescriptor& method);

// Returns the serialised message, or INVALID_REQUEST. Without `base64`, bytes that have a text form
// must be given in that form, because many words are valid base64 of other bytes.
absl::StatusOr<std::string> JsonToWire(const google::protobuf::Descriptor& type,
                                       const std::string& json, bool base64 = true);
// Fields without presence are written also when they have their default value. With `text`, bytes
// that have a text form and are UTF-8 are written in that form.
absl::StatusOr<std::string> WireToJson(const google::protobuf::Descriptor& type,
                                       const std::string& wire, bool text = false);
// An error as a varve.v1.Status.
std::string StatusToJson(const absl::Status& status);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_JSON_MAPPING_H_
