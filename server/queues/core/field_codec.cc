#include "server/queues/core/field_codec.h"

#include <bit>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

// Calls `use` with a zero of the integer type that the octet names. False if it names none.
bool WithIntegerType(uint32_t type, const auto& use) {
  switch (type) {
    case 'b':
      use(int8_t{});
      return true;
    case 'B':
      use(uint8_t{});
      return true;
    case 's':
    case 'U':
      use(int16_t{});
      return true;
    case 'u':
      use(uint16_t{});
      return true;
    case 'I':
      use(int32_t{});
      return true;
    case 'i':
      use(uint32_t{});
      return true;
    case 'l':
    case 'L':
      use(int64_t{});
      return true;
    default:
      return false;
  }
}

bool DecodeFieldScalar(uint8_t type, FieldReader& in, pb::FieldValue& out) {
  switch (type) {
    case 'V':
      return true;
    case 'S':
      out.set_text(std::string(in.Next<LongString>().bytes));
      return true;
    case 'x':
      out.set_binary(std::string(in.Next<LongString>().bytes));
      return true;
    case 't':
      out.set_boolean(in.Next<uint8_t>() != 0);
      return true;
    case 'T':
      out.set_timestamp(in.Next<uint64_t>());
      return true;
    case 'd':
      out.set_real(std::bit_cast<double>(in.Next<uint64_t>()));
      return true;
    case 'f':
      out.set_real(std::bit_cast<float>(in.Next<uint32_t>()));
      out.set_wire_type(type);
      return true;
    case 'D':
      out.mutable_decimal()->set_scale(in.Next<uint8_t>());
      out.mutable_decimal()->set_unscaled(in.Next<uint32_t>());
      return true;
    default:
      return WithIntegerType(type, [&]<class Int>(Int /*zero*/) {
        out.set_integer(static_cast<Int>(in.Next<std::make_unsigned_t<Int>>()));
        if (type != 'l') out.set_wire_type(type);
      });
  }
}

class TableDecoder {
 public:
  absl::Status Table(std::string_view bytes, int depth, pb::FieldTable& out) {
    return Items(bytes, depth, [&out](FieldReader& in) {
      pb::FieldEntry* entry = out.add_entries();
      const auto name = in.Next<std::string_view>();
      entry->mutable_name()->assign(name);
      return entry->mutable_value();
    });
  }

 private:
  absl::Status Array(std::string_view bytes, int depth, pb::FieldArray& out) {
    return Items(bytes, depth, [&out](FieldReader& /*in*/) { return out.add_values(); });
  }

  // `add` reads what precedes a value, and returns the place for the value.
  template <class Add>
  absl::Status Items(std::string_view bytes, int depth, const Add& add) {
    if (depth > kMaxFieldDepth)
      return MakeError(Reason::MESSAGE_TOO_LARGE, "a field table nests deeper than ",
                       kMaxFieldDepth, " levels");
    FieldReader in(bytes);
    while (in.has_more()) {
      if (++values_ > kMaxFieldValues)
        return MakeError(Reason::MESSAGE_TOO_LARGE, "a field table has more than ", kMaxFieldValues,
                         " values");
      VARVE_RETURN_IF_ERROR(Value(in, depth, *add(in)));
    }
    if (in.done()) return absl::OkStatus();
    return Truncated();
  }

  absl::Status Value(FieldReader& in, int depth, pb::FieldValue& out) {
    if (!in.has_more()) return Truncated();
    const auto type = in.Next<uint8_t>();
    if (type == 'F') return Table(in.Next<TableBytes>().bytes, depth + 1, *out.mutable_table());
    if (type == 'A') return Array(in.Next<LongString>().bytes, depth + 1, *out.mutable_array());
    if (DecodeFieldScalar(type, in, out)) return absl::OkStatus();
    return MakeError(Reason::INVALID_MESSAGE, "a field table has a value of the unknown type ",
                     QuoteText(std::string(1, static_cast<char>(type))));
  }

  static absl::Status Truncated() {
    return MakeError(Reason::INVALID_MESSAGE, "a field table ends within a value");
  }

  size_t values_ = 0;
};

void WriteFieldInteger(FieldWriter& out, uint32_t type, int64_t value) {
  bool written = false;
  WithIntegerType(type, [&]<class Int>(Int /*zero*/) {
    written = std::in_range<Int>(value);
    if (written) out(static_cast<uint8_t>(type), static_cast<std::make_unsigned_t<Int>>(value));
  });
  if (!written) out(uint8_t{'l'}, static_cast<uint64_t>(value));
}

void WriteFieldValue(FieldWriter& out, const pb::FieldValue& value) {
  switch (value.kind_case()) {
    case pb::FieldValue::kText:
      return out(uint8_t{'S'}, LongString{value.text()});
    case pb::FieldValue::kBinary:
      return out(uint8_t{'x'}, LongString{value.binary()});
    case pb::FieldValue::kInteger:
      return WriteFieldInteger(out, value.wire_type(), value.integer());
    case pb::FieldValue::kBoolean:
      return out(uint8_t{'t'}, static_cast<uint8_t>(value.boolean()));
    case pb::FieldValue::kTimestamp:
      return out(uint8_t{'T'}, value.timestamp());
    case pb::FieldValue::kReal:
      if (value.wire_type() != 'f') return out(uint8_t{'d'}, std::bit_cast<uint64_t>(value.real()));
      return out(uint8_t{'f'}, std::bit_cast<uint32_t>(static_cast<float>(value.real())));
    case pb::FieldValue::kDecimal:
      return out(uint8_t{'D'}, static_cast<uint8_t>(value.decimal().scale()),
                 value.decimal().unscaled());
    case pb::FieldValue::kTable:
      out(uint8_t{'F'});
      return WriteFieldTable(out, value.table());
    case pb::FieldValue::kArray:
      out(uint8_t{'A'});
      return out.Sized([&] {
        for (const pb::FieldValue& item : value.array().values()) WriteFieldValue(out, item);
      });
    case pb::FieldValue::KIND_NOT_SET:
      return out(uint8_t{'V'});
  }
}

}  // namespace

absl::Status DecodeFieldTable(std::string_view entries, pb::FieldTable& out) {
  return TableDecoder().Table(entries, 1, out);
}

std::string EncodeFieldTable(const pb::FieldTable& table) {
  std::string bytes;
  FieldWriter out(bytes);
  WriteFieldTable(out, table);
  return bytes.substr(sizeof(uint32_t));
}

void WriteFieldTable(FieldWriter& out, const pb::FieldTable& table) {
  out.Sized([&] {
    for (const pb::FieldEntry& entry : table.entries()) {
      out(std::string_view(entry.name()));
      WriteFieldValue(out, entry.value());
    }
  });
}

}  // namespace varve::server::queues
