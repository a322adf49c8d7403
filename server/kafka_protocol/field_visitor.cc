#include "server/kafka_protocol/field_visitor.h"

#include <bit>
#include <utility>

namespace varve::server::kafka {
namespace {

template <class Int>
void VisitInteger(FieldVisitor& v, Int& value) {
  value = static_cast<Int>(v.Integer(static_cast<int64_t>(value), sizeof value));
}

}  // namespace

void FieldVisitor::EndStruct() {
  if (flexible_) EndStruct({}, [](uint32_t /*tag*/) {});
}

void Visit(FieldVisitor& v, bool& value) { VisitInteger(v, value); }
void Visit(FieldVisitor& v, int8_t& value) { VisitInteger(v, value); }
void Visit(FieldVisitor& v, int16_t& value) { VisitInteger(v, value); }
void Visit(FieldVisitor& v, int32_t& value) { VisitInteger(v, value); }
void Visit(FieldVisitor& v, int64_t& value) { VisitInteger(v, value); }
void Visit(FieldVisitor& v, double& value) {
  value = std::bit_cast<double>(v.Integer(std::bit_cast<int64_t>(value), sizeof value));
}
void Visit(FieldVisitor& v, ErrorCode& value) { VisitInteger(v, value); }
void Visit(FieldVisitor& v, TopicId& value) { v.Uuid(value); }
void Visit(FieldVisitor& v, Records& value) { v.RecordSet(value); }
void Visit(FieldVisitor& v, std::string& value) { v.String(value, true, false); }

void Visit(FieldVisitor& v, std::optional<std::string>& value, bool nullable) {
  std::string text;
  const bool present = v.String(value ? *value : text, value || !nullable, nullable);
  if (present && !value) value = std::move(text);
}

}  // namespace varve::server::kafka
