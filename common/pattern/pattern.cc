#include "common/pattern/pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include <algorithm>
#include <array>
#include <string>

#include "common/base/error.h"

namespace varve {
namespace {

constexpr uint32_t kHeapLimitKib = 4 * 1024;
// The steps for each starting position, however long the name is.
constexpr size_t kMinStepsPerPosition = 1000;
constexpr int kMaxRewrites = 256;

template <auto Free>
struct Deleter {
  template <class T>
  void operator()(T* pointer) const {
    Free(pointer);
  }
};

// PCRE2 before 10.43 refuses a null pointer, which an empty view may hold.
PCRE2_SPTR BytesOf(std::string_view text) {
  return reinterpret_cast<PCRE2_SPTR>(text.empty() ? "" : text.data());
}

// RabbitMQ's PCRE reads the hyphen in [\w-.] and an unknown escape such as \y as the character
// itself, and PCRE2 refuses both. Rewrites the place of such an error, and returns whether it was
// one. PCRE2 10.42 reports the offset of that character, and 10.47 the offset behind it.
bool SpellForPcre2(int error, size_t offset, std::string& text) {
  if (offset == 0 || offset > text.size()) return false;
  if (error == PCRE2_ERROR_CLASS_INVALID_RANGE) {
    const size_t hyphen = text[offset - 1] == '-' ? offset - 1 : offset;
    if (hyphen == text.size() || text[hyphen] != '-') return false;
    text.insert(hyphen, 1, '\\');
    return true;
  }
  const size_t backslash = text.rfind('\\', offset - 1);
  if (error != PCRE2_ERROR_UNKNOWN_ESCAPE || backslash == std::string::npos ||
      backslash + 2 < offset)
    return false;
  text.erase(backslash, 1);
  return true;
}

}  // namespace

struct Pattern::Code {
  std::unique_ptr<pcre2_code, decltype(&pcre2_code_free)> compiled{nullptr, pcre2_code_free};
  bool anchored = false;
};

absl::StatusOr<Pattern> Pattern::Compile(std::string_view expression, Case letter_case) {
  if (expression.size() > kMaxBytes)
    return MakeError(Reason::INVALID_PATTERN, "the regular expression has ", expression.size(),
                     " bytes, and the limit is ", kMaxBytes);
  int error = 0;
  PCRE2_SIZE offset = 0;
  auto code = std::make_shared<Code>();
  std::string text(expression);
  for (int rewrites = 0;; ++rewrites) {
    code->compiled.reset(pcre2_compile(BytesOf(text), text.size(),
                                       letter_case == Case::kIgnored ? PCRE2_CASELESS : 0, &error,
                                       &offset, nullptr));
    if (code->compiled || rewrites == kMaxRewrites || !SpellForPcre2(error, offset, text)) break;
  }
  if (!code->compiled) {
    offset = offset + expression.size() - text.size();  // Every rewrite is before the error.
    std::array<PCRE2_UCHAR, 256> cause = {};
    pcre2_get_error_message(error, cause.data(), cause.size());
    return MakeError(Reason::INVALID_PATTERN, "the regular expression is invalid at offset ",
                     offset, ": ", std::string_view(reinterpret_cast<const char*>(cause.data())));
  }
  uint32_t options = 0;
  pcre2_pattern_info(code->compiled.get(), PCRE2_INFO_ALLOPTIONS, &options);
  code->anchored = (options & PCRE2_ANCHORED) != 0;
  return Pattern(std::move(code));
}

Pattern::Result Pattern::Search(std::string_view name) const {
  const std::unique_ptr<pcre2_match_data, Deleter<pcre2_match_data_free>> data(
      pcre2_match_data_create(1, nullptr));
  const std::unique_ptr<pcre2_match_context, Deleter<pcre2_match_context_free>> context(
      pcre2_match_context_create(nullptr));
  if (!data || !context) return Result::kLimitExceeded;
  // PCRE2 counts the steps anew at each starting position, so the positions share the limit.
  const size_t positions = code_->anchored ? 1 : name.size() + 1;
  const size_t steps = std::max(kMatchLimit / positions, kMinStepsPerPosition);
  pcre2_set_match_limit(context.get(), static_cast<uint32_t>(steps));
  pcre2_set_heap_limit(context.get(), kHeapLimitKib);
  const int found = pcre2_match(code_->compiled.get(), BytesOf(name), name.size(), 0, 0, data.get(),
                                context.get());
  if (found >= 0) return Result::kMatch;
  const bool exceeded = found == PCRE2_ERROR_MATCHLIMIT || found == PCRE2_ERROR_DEPTHLIMIT ||
                        found == PCRE2_ERROR_HEAPLIMIT || found == PCRE2_ERROR_NOMEMORY;
  return exceeded ? Result::kLimitExceeded : Result::kNoMatch;
}

}  // namespace varve
