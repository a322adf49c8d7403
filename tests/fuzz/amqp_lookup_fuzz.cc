// Any bytes as a content header and as a field table. What `varve queue move` finds in them must
// agree with the broker's decoder, wherever that accepts them.
#include <cstdint>
#include <set>
#include "common/amqp/lookup.h"
#include "common/base/check.h"
#include "server/listeners/amqp/content.h"

namespace varve::server::amqp {
namespace {

void CompareTexts(std::string_view bytes) {
  VARVE_CHECK(FindText({bytes}, "product").size() <= bytes.size());
  pb::FieldTable table;
  if (DecodeTable({bytes}, table)) return;
  std::set<std::string> seen;
  for (const pb::FieldEntry& entry : table.entries()) {
    if (entry.value().has_text() && seen.insert(entry.name()).second)
      VARVE_CHECK(FindText({bytes}, entry.name()) == entry.value().text());
  }
}

void CompareHeaders(std::string_view bytes) {
  const std::optional<ContentHeader> header = SplitContentHeader(bytes);
  const std::string_view id = header ? FindMessageId(header->properties) : "";
  pb::QueueMessage message;
  if (DecodeContentHeader(bytes, message)) return;
  VARVE_CHECK(header && header->body_size == BodySizeOf(bytes) && id == message.message_id());
}

}  // namespace
}  // namespace varve::server::amqp

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  varve::server::amqp::CompareTexts(bytes);
  varve::server::amqp::CompareHeaders(bytes);
  return 0;
}
