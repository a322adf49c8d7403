// Any bytes as a JSON and as a MessagePack value: checking and rendering agree, and the rendered
// text is JSON that a terminal shows as text.
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/value/value_format.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;  // NOLINT(google-build-using-namespace)
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  for (const ValueFormat format : {ValueFormat::kJson, ValueFormat::kMsgpack}) {
    const absl::Status checked = CheckValue(format, bytes);
    const auto line = RenderValue(format, bytes, ValueLayout::kOneLine);
    VARVE_CHECK(checked == line.status(), MessageOf(checked));
    if (!checked.ok()) {
      VARVE_CHECK(ReasonOf(checked) == Reason::INVALID_VALUE, MessageOf(checked));
      continue;
    }
    VARVE_CHECK(EscapeText(*line) == *line, *line);
    const auto indented = RenderValue(format, bytes, ValueLayout::kIndented);
    VARVE_CHECK(indented.ok() && indented->size() <= 64 * size, *line);
    // Binary data and extensions become objects, which may add one level too many.
    const auto again = RenderValue(ValueFormat::kJson, *indented, ValueLayout::kOneLine);
    VARVE_CHECK(again.ok() ? *again == *line : format == ValueFormat::kMsgpack && size > 128,
                *line);
  }
  (void)GuessValueFormat(bytes);
  return 0;
}
