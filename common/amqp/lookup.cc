#include "common/amqp/lookup.h"

#include "common/amqp/protocol.h"

namespace varve::amqp {
namespace {

// The type octets are RabbitMQ's. False if this one is unknown.
bool SkipFieldValue(char type, FieldReader& in) {
  const auto among = [type](std::string_view types) {
    return types.find(type) != std::string_view::npos;
  };
  if (among("tbB")) {
    in.Next<uint8_t>();
  } else if (among("suU")) {
    in.Next<uint16_t>();
  } else if (among("iIf")) {
    in.Next<uint32_t>();
  } else if (among("lLdT")) {
    in.Next<uint64_t>();
  } else if (among("SxAF")) {
    in.Next<LongString>();
  } else if (type == 'D') {
    in.Next<uint8_t>();
    in.Next<uint32_t>();
  } else {
    return type == 'V';
  }
  return true;
}

// The highest bit of `flags` says whether the next property is present, and is consumed with it.
template <class Field>
Field NextProperty(FieldReader& in, uint16_t& flags) {
  const bool present = (flags & 0x8000) != 0;
  flags = static_cast<uint16_t>(flags << 1);
  return present ? in.Next<Field>() : Field{};
}

}  // namespace

std::optional<ContentHeader> SplitContentHeader(std::string_view payload) {
  FieldReader in(payload);
  uint16_t class_id = 0, weight = 0;
  uint64_t body_size = 0;
  in(class_id, weight, body_size);
  if (class_id != kBasicClass || !in.has_more()) return std::nullopt;
  return ContentHeader{body_size,
                       payload.substr(sizeof class_id + sizeof weight + sizeof body_size)};
}

std::string_view FindMessageId(std::string_view properties) {
  FieldReader in(properties);
  auto flags = in.Next<uint16_t>();
  NextProperty<std::string_view>(in, flags);  // content_type
  NextProperty<std::string_view>(in, flags);  // content_encoding
  NextProperty<TableBytes>(in, flags);        // headers
  NextProperty<uint8_t>(in, flags);           // delivery_mode
  NextProperty<uint8_t>(in, flags);           // priority
  NextProperty<std::string_view>(in, flags);  // correlation_id
  NextProperty<std::string_view>(in, flags);  // reply_to
  NextProperty<std::string_view>(in, flags);  // expiration
  return in.has_more() ? NextProperty<std::string_view>(in, flags) : std::string_view();
}

std::string_view FindText(TableBytes table, std::string_view name) {
  FieldReader in(table.bytes);
  while (in.has_more()) {
    const auto key = in.Next<std::string_view>();
    const auto type = static_cast<char>(in.Next<uint8_t>());
    if (key == name && type == 'S') return in.Next<LongString>().bytes;
    if (!SkipFieldValue(type, in)) break;
  }
  return {};
}

}  // namespace varve::amqp
