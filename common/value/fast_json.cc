#include "common/value/fast_json.h"

#include <simdjson.h>

#include <cstring>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "common/base/check.h"

namespace varve::internal {
namespace {

// Each thread keeps buffers for text of this size. Larger text gets its own.
constexpr size_t kKeptJsonBytes = 32 << 10;

// The text has been checked, so only a lack of memory could fail.
template <class Value>
Value Checked(simdjson::simdjson_result<Value>&& result) {
  Value value{};
  const simdjson::error_code error = std::move(result).get(value);
  VARVE_CHECK(error == simdjson::SUCCESS, simdjson::error_message(error));
  return value;
}

// `node` is a document or a value. Returns false when the handler has stopped.
template <class Node>
bool WalkJson(Node& node, JsonHandler& handler) {
  switch (Checked(node.type())) {
    case simdjson::ondemand::json_type::object:
      if (!handler.Open('{')) return false;
      for (auto field : Checked(node.get_object())) {
        if (!handler.String(Checked(field.unescaped_key()))) return false;
        simdjson::ondemand::value value = Checked(field.value());
        if (!WalkJson(value, handler)) return false;
      }
      break;
    case simdjson::ondemand::json_type::array:
      if (!handler.Open('[')) return false;
      for (auto element : Checked(node.get_array())) {
        simdjson::ondemand::value value = Checked(std::move(element));
        if (!WalkJson(value, handler)) return false;
      }
      break;
    case simdjson::ondemand::json_type::string:
      return handler.String(Checked(node.get_string()));
    default:
      std::string_view token =
          Checked(simdjson::simdjson_result<std::string_view>(node.raw_json_token()));
      while (absl::ascii_isspace(static_cast<unsigned char>(token.back()))) token.remove_suffix(1);
      return handler.Literal(token);
  }
  handler.Close();
  return true;
}

// Only the tree parser checks all of the text, and only the other one keeps a number's digits.
class FastJsonParser {
 public:
  explicit FastJsonParser(size_t capacity) : padded_(capacity + simdjson::SIMDJSON_PADDING) {
    ready_ = checker_.allocate(capacity, kMaxFastJsonDepth) == simdjson::SUCCESS;
  }

  bool Parse(std::string_view bytes, JsonHandler* handler) {
    std::memcpy(padded_.data(), bytes.data(), bytes.size());
    // The parsers read beyond the end, where no earlier text may continue a token.
    std::memset(padded_.data() + bytes.size(), ' ', simdjson::SIMDJSON_PADDING);
    if (!ready_ ||
        checker_.parse(padded_.data(), bytes.size(), /*realloc_if_needed=*/false).error() !=
            simdjson::SUCCESS)
      return false;
    if (handler == nullptr) return true;
    simdjson::ondemand::document document;
    if (reader_.iterate(padded_.data(), bytes.size(), padded_.size()).get(document) !=
        simdjson::SUCCESS)
      return false;
    WalkJson(document, *handler);
    return true;
  }

 private:
  std::vector<char> padded_;
  simdjson::dom::parser checker_;
  simdjson::ondemand::parser reader_;
  bool ready_ = false;
};

}  // namespace

bool TryFastJson(std::string_view bytes, JsonHandler* handler) {
  if (bytes.empty() || bytes.size() > kMaxFastJsonBytes) return false;
  if (bytes.size() > kKeptJsonBytes) return FastJsonParser(bytes.size()).Parse(bytes, handler);
  thread_local FastJsonParser parser(kKeptJsonBytes);
  return parser.Parse(bytes, handler);
}

std::string MinifyJson(std::string_view json) {
  std::string out(json.size() + simdjson::SIMDJSON_PADDING, ' ');
  size_t size = 0;
  const simdjson::error_code error = simdjson::minify(json.data(), json.size(), out.data(), size);
  VARVE_CHECK(error == simdjson::SUCCESS, simdjson::error_message(error));
  out.resize(size);
  return out;
}

}  // namespace varve::internal
