#include "server/listeners/console/json_mapping.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>
#include <google/protobuf/type.pb.h>
#include <google/protobuf/unknown_field_set.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver.h>
#include <google/protobuf/util/type_resolver_util.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/value/json_string.h"
#include "server/api/gate.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {
namespace {

namespace mapping = google::protobuf::util;

constexpr char kTypeUrlHost[] = "type.googleapis.com";

// Added to the number of a field to tell one of its forms from the other. No field has a number so
// high.
constexpr int kTextFieldOffset = 100'000;

// How the two forms of a field appear in the serialised message.
enum class TextFields : uint8_t {
  kAbsent,
  kAsBytes,       // Both forms have the field's number.
  kTextMarked,    // The text form has kTextFieldOffset, and holds an index into a list of texts.
  kBase64Marked,  // The base64 form has kTextFieldOffset, and is not decoded.
};

// Gives each field with a text form a twin of type string. The two share a oneof, so a request that
// has both is refused, and a reply has only one of them.
void AddTextFields(TextFields form, google::protobuf::Type& type) {
  const auto* message =
      google::protobuf::DescriptorPool::generated_pool()->FindMessageTypeByName(type.name());
  for (int i = 0; i < message->field_count(); ++i) {
    if (!HasTextForm(*message->field(i))) continue;
    google::protobuf::Field& bytes = *type.mutable_fields(i);
    type.add_oneofs(bytes.name());
    bytes.set_oneof_index(type.oneofs_size());
    google::protobuf::Field& text = *type.add_fields() = bytes;
    text.set_kind(google::protobuf::Field::TYPE_STRING);
    text.set_name(bytes.name() + "_text");
    text.set_json_name(bytes.json_name() + "Text");
    if (form == TextFields::kTextMarked) {
      text.set_kind(google::protobuf::Field::TYPE_UINT32);
      text.set_number(text.number() + kTextFieldOffset);
    }
    if (form != TextFields::kBase64Marked) continue;
    bytes.set_kind(google::protobuf::Field::TYPE_STRING);
    bytes.set_number(bytes.number() + kTextFieldOffset);
  }
}

// Moves the bytes that are UTF-8 to `texts`. Their twins, which `message` holds as unknown fields,
// get their indexes.
void MoveToTextFields(google::protobuf::Message& message, std::vector<std::string>& texts) {
  const google::protobuf::Reflection& fields = *message.GetReflection();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = message.GetDescriptor()->field(i);
    if (field->is_map() || (field->has_presence() && !fields.HasField(message, field))) continue;
    if (field->message_type() != nullptr && field->is_repeated()) {
      for (int at = 0; at < fields.FieldSize(message, field); ++at)
        MoveToTextFields(*fields.MutableRepeatedMessage(&message, field, at), texts);
    } else if (field->message_type() != nullptr) {
      MoveToTextFields(*fields.MutableMessage(&message, field), texts);
    } else if (HasTextForm(*field)) {
      std::string bytes = fields.GetString(message, field);
      if (!FitsJsonString(bytes)) continue;
      fields.MutableUnknownFields(&message)->AddVarint(field->number() + kTextFieldOffset,
                                                       texts.size());
      fields.ClearField(&message, field);
      texts.push_back(std::move(bytes));
    }
  }
}

// Replaces the index in each twin by its text, which Protobuf's printer would write one character
// at a time. Only a key can end in `Text":`, because a string escapes its quotes. A client chooses
// only the keys of maps, and no map has numbers as values.
std::string InsertTexts(std::string_view json, const std::vector<std::string>& texts) {
  constexpr std::string_view kKeyEnd = "Text\":";
  size_t size = json.size();
  for (const std::string& text : texts) size += text.size() + 2;
  std::string out;
  out.reserve(size);
  for (size_t key = 0; (key = json.find(kKeyEnd)) != std::string_view::npos;) {
    out += json.substr(0, key + kKeyEnd.size());
    json.remove_prefix(key + kKeyEnd.size());
    size_t index = 0;
    const auto [end, error] = std::from_chars(json.data(), json.data() + json.size(), index);
    if (error != std::errc() || index >= texts.size()) continue;
    AppendJsonString(texts[index], out);
    json.remove_prefix(static_cast<size_t>(end - json.data()));
  }
  out += json;
  return out;
}

// The first field that a message of TextFields::kBase64Marked has in its base64 form, or null. The
// message is not decoded, because no limit on its memory applies yet.
const google::protobuf::FieldDescriptor* FindBase64Field(
    const google::protobuf::Descriptor& type, google::protobuf::io::CodedInputStream& input) {
  using Format = google::protobuf::internal::WireFormatLite;
  while (const uint32_t tag = input.ReadTag()) {
    const int number = Format::GetTagFieldNumber(tag);
    if (number > kTextFieldOffset) return type.FindFieldByNumber(number - kTextFieldOffset);
    const google::protobuf::FieldDescriptor* field = type.FindFieldByNumber(number);
    if (field == nullptr || field->message_type() == nullptr) {
      if (!Format::SkipField(&input, tag)) break;
      continue;
    }
    const auto outer = input.ReadLengthAndPushLimit();
    if (const auto* found = FindBase64Field(*field->message_type(), input)) return found;
    input.PopLimit(outer);
  }
  return nullptr;
}

absl::Status CheckNoBase64(const google::protobuf::Descriptor& type, const std::string& wire) {
  google::protobuf::io::CodedInputStream input(reinterpret_cast<const uint8_t*>(wire.data()),
                                               static_cast<int>(wire.size()));
  const google::protobuf::FieldDescriptor* field = FindBase64Field(type, input);
  if (field == nullptr) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the field ", field->json_name(), " of a ",
                   field->containing_type()->name(), " takes base64, so give text as ",
                   field->json_name(), "Text; to send base64, add the header varve-base64: true");
}

bool ReachesTextForm(const google::protobuf::Descriptor* type,
                     std::set<const google::protobuf::Descriptor*>& seen) {
  if (type == nullptr || !seen.insert(type).second) return false;
  for (int i = 0; i < type->field_count(); ++i)
    if (HasTextForm(*type->field(i)) || ReachesTextForm(type->field(i)->message_type(), seen))
      return true;
  return false;
}

// A Status names its details google.rpc.ErrorInfo, of which this program has only its own copy.
class JsonTypeResolver final : public mapping::TypeResolver {
 public:
  explicit JsonTypeResolver(TextFields form) : form_(form) {}

  // Older versions of protobuf have a status type of their own.
  using Result = decltype(std::declval<mapping::TypeResolver&>().ResolveEnumType("", nullptr));

  Result ResolveMessageType(const std::string& url, google::protobuf::Type* type) override {
    const bool error_info = url == StrCat(kTypeUrlHost, "/google.rpc.ErrorInfo");
    Result result = pool_->ResolveMessageType(
        error_info ? StrCat(kTypeUrlHost, "/varve.v1.ErrorInfo") : url, type);
    if (result.ok() && form_ != TextFields::kAbsent) AddTextFields(form_, *type);
    return result;
  }
  Result ResolveEnumType(const std::string& url, google::protobuf::Enum* type) override {
    return pool_->ResolveEnumType(url, type);
  }

 private:
  const TextFields form_;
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

bool HasTextForm(const google::protobuf::FieldDescriptor& field) {
  const std::string_view type = field.containing_type()->full_name();
  return field.type() == google::protobuf::FieldDescriptor::TYPE_BYTES &&
         (type == "varve.v1.PlainRecord" || type == "varve.v1.RecordHeader" ||
          type == "varve.v1.KeyToRead" || type == "varve.v1.ReadKeyHistoryRequest" ||
          type == "varve.v1.QueueMessage" || type == "varve.v1.MovedQueueMessage");
}

bool RepliesWithText(const google::protobuf::MethodDescriptor& method) {
  std::set<const google::protobuf::Descriptor*> seen;
  return ReachesTextForm(method.output_type(), seen);
}

bool TakesText(const google::protobuf::MethodDescriptor& method) {
  std::set<const google::protobuf::Descriptor*> seen;
  return ReachesTextForm(method.input_type(), seen);
}

absl::StatusOr<std::string> JsonToWire(const google::protobuf::Descriptor& type,
                                       const std::string& json, bool base64) {
  JsonTypeResolver resolver(base64 ? TextFields::kAsBytes : TextFields::kBase64Marked);
  std::string wire;
  const auto status = mapping::JsonToBinaryString(&resolver, TypeUrlOf(type), json, &wire);
  if (!status.ok())
    return MakeError(Reason::INVALID_REQUEST, "the body is no valid ", type.name(), ": ",
                     EscapeText(std::string(status.message()), 300));
  if (!base64) VARVE_RETURN_IF_ERROR(CheckNoBase64(type, wire));
  return wire;
}

absl::StatusOr<std::string> WireToJson(const google::protobuf::Descriptor& type,
                                       const std::string& wire, bool text) {
  std::string with_text;
  std::vector<std::string> texts;
  if (text) {
    const std::unique_ptr<google::protobuf::Message> message(
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(&type)->New());
    if (!message->ParseFromString(wire))
      return MakeError(Reason::INTERNAL, "the reply is no valid ", type.name());
    MoveToTextFields(*message, texts);
    with_text = message->SerializeAsString();
  }
  JsonTypeResolver resolver(text ? TextFields::kTextMarked : TextFields::kAbsent);
  std::string json;
  const auto status =
      mapping::BinaryToJsonString(&resolver, TypeUrlOf(type), text ? with_text : wire, &json,
                                  WithDefaultValues<mapping::JsonPrintOptions>());
  if (status.ok()) return texts.empty() ? std::move(json) : InsertTexts(json, texts);
  return MakeError(Reason::INTERNAL, "a ", type.name(),
                   " cannot be written as JSON: ", EscapeText(std::string(status.message()), 300));
}

std::string StatusToJson(const absl::Status& status) {
  varve::v1::Status encoded;
  EncodeStatus(status, &encoded);
  return WireToJson(*varve::v1::Status::descriptor(), encoded.SerializeAsString()).value_or("{}");
}

}  // namespace varve::server
