#include "common/value/json_string.h"

#include <simdjson.h>

namespace varve {
namespace {

// The text is escaped in chunks, so that a thread keeps only a small buffer.
constexpr size_t kEscapedChunkBytes = 4096;

// The result has quotes, and is valid until the thread's next call. simdjson has a public interface
// for this from version 4 on.
std::string_view QuoteChunk(std::string_view chunk) {
#if VARVE_SIMDJSON_MAJOR >= 4
  thread_local simdjson::builder::string_builder writer;
  writer.clear();
  writer.escape_and_append_with_quotes(chunk);
  return writer.view().value();
#else
  thread_local simdjson::internal::mini_formatter writer;
  writer.clear();
  writer.string(chunk);
  return writer.str();
#endif
}

}  // namespace

bool FitsJsonString(std::string_view bytes) {
  return bytes.empty() || simdjson::validate_utf8(bytes.data(), bytes.size());
}

void AppendJsonString(std::string_view text, std::string& out) {
  out += '"';
  for (size_t at = 0; at < text.size(); at += kEscapedChunkBytes) {
    const std::string_view quoted = QuoteChunk(text.substr(at, kEscapedChunkBytes));
    out += quoted.substr(1, quoted.size() - 2);
  }
  out += '"';
}

}  // namespace varve
