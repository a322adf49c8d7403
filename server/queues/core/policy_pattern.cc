#include "server/queues/core/policy_pattern.h"

#include <algorithm>
#include <array>

#include "absl/strings/ascii.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "re2/re2.h"

namespace varve::server::queues {
namespace {

constexpr int64_t kMaxCompiledPatternBytes = 256 * limits::kKiB;
constexpr size_t kNowhere = std::string_view::npos;

// The position of the ] that closes the character class at `at`, or the end of the text.
size_t EndOfCharacterClass(std::string_view text, size_t at) {
  at += text.substr(at).starts_with("[^") ? 2U : 1U;
  for (const size_t first = at; at < text.size(); ++at) {
    if (text[at] == ']' && at > first) return at;
    if (text[at] == '\\') {
      ++at;
    } else if (text.substr(at).starts_with("[:") && text.find(":]", at) != kNowhere) {
      at = text.find(":]", at) + 1;
    }
  }
  return text.size();
}

// The first `wanted` that is not escaped, quoted, in a character class or in a group.
size_t FindOutsideGroups(std::string_view text, char wanted) {
  int depth = 0;
  for (size_t at = 0; at < text.size(); ++at) {
    const char next = text[at];
    if (next == wanted && depth == 0) return at;
    if (text.substr(at).starts_with("\\Q")) at = std::min(text.find("\\E", at), text.size());
    if (next == '\\') ++at;
    if (next == '[') at = EndOfCharacterClass(text, at);
    if (next == '(') ++depth;
    if (next == ')') --depth;
  }
  return kNowhere;
}

// Removes the characters that stand for themselves from the front of `text`, and returns them.
std::string TakeLiteralText(std::string_view* text) {
  constexpr std::string_view kOperators = "\\^$.|?*+()[{";
  std::string literal;
  while (!text->empty()) {
    const bool escaped = text->size() > 1 && text->front() == '\\' &&
                         absl::ascii_ispunct(static_cast<unsigned char>((*text)[1]));
    if (!escaped && kOperators.find(text->front()) != kNowhere) break;
    literal += (*text)[escaped ? 1 : 0];
    text->remove_prefix(escaped ? 2 : 1);
  }
  return literal;
}

bool BeginsWithLookahead(std::string_view text) {
  return text.starts_with("(?!") || text.starts_with("(?=");
}

// Whether `rest` may make the character before it optional.
bool MayBeginWithRepetition(std::string_view rest) {
  return rest.find_first_of("?*+{") == 0 || rest.starts_with("\\Q") || rest.starts_with("\\E") ||
         (rest.starts_with("(?") && !rest.starts_with("(?:") && !BeginsWithLookahead(rest));
}

// Whether the pattern may have a comment, a verb, a callout or a control escape. PCRE2 allows any
// character in these, so FindOutsideGroups could miss an alternative.
bool MayHideOperators(std::string_view pattern) {
  return std::ranges::any_of(std::array{"#", "(*", "(?C", "\\c"}, [pattern](const char* each) {
    return pattern.find(each) != kNowhere;
  });
}

}  // namespace

PolicyPattern::PolicyPattern(const pb::QueuePolicy& policy)
    : text_(policy.pattern()), uses_pcre_(policy.rabbitmq_rules()) {
  Split(text_);
  if (uses_pcre_ && !exact_ && MayHideOperators(text_)) prefix_.clear();
}

// For RE2, a lookahead becomes a condition of its own on the whole name.
void PolicyPattern::Split(std::string_view pattern) {
  if (!pattern.starts_with('^') || FindOutsideGroups(pattern, '|') != kNowhere ||
      FindOutsideGroups(pattern, ')') != kNowhere) {
    conditions_.push_back({std::string(pattern), true, nullptr});
    return;
  }
  std::string_view rest = pattern.substr(1);
  prefix_ = TakeLiteralText(&rest);
  exact_ = rest == "$";
  if (!prefix_.empty() && MayBeginWithRepetition(rest)) prefix_.pop_back();
  const std::string_view start = pattern.substr(0, pattern.size() - rest.size());
  while (BeginsWithLookahead(rest)) {
    const size_t length = FindOutsideGroups(rest.substr(3), ')');
    if (length == kNowhere) break;
    conditions_.push_back(
        {StrCat(start, "(?:", rest.substr(3, length), ")"), rest[2] == '=', nullptr});
    rest.remove_prefix(length + 4);
  }
  conditions_.push_back(
      {conditions_.empty() ? std::string(pattern) : StrCat(start, "(?:", rest, ")"), true,
       nullptr});
}

PolicyPattern::~PolicyPattern() = default;

const RE2& PolicyPattern::Compile(const Condition& condition) {
  if (condition.compiled == nullptr) {
    RE2::Options options(RE2::Latin1);
    options.set_log_errors(false);
    options.set_never_capture(true);
    options.set_max_mem(kMaxCompiledPatternBytes);
    condition.compiled = std::make_unique<RE2>(condition.expression, options);
  }
  return *condition.compiled;
}

const absl::StatusOr<Pattern>& PolicyPattern::Pcre() const {
  if (!pcre_) pcre_.emplace(Pattern::Compile(text_));
  return *pcre_;
}

absl::Status PolicyPattern::Check() const {
  if (!uses_pcre_) return CheckRe2();
  if (Pcre().ok() || CheckRe2().ok()) return absl::OkStatus();
  return MakeError(Reason::INVALID_POLICY,
                   "the pattern is not valid: ", MessageOf(Pcre().status()));
}

absl::Status PolicyPattern::CheckRe2() const {
  constexpr size_t kMaxLookaheads = 8;
  if (conditions_.size() > kMaxLookaheads + 1)
    return MakeError(Reason::INVALID_POLICY, "the pattern may have at most ", kMaxLookaheads,
                     " lookaheads");
  for (const Condition& condition : conditions_) {
    const RE2& compiled = Compile(condition);
    if (compiled.ok()) continue;
    return MakeError(Reason::INVALID_POLICY,
                     "the pattern is not valid: ", EscapeText(compiled.error()),
                     compiled.error_code() != RE2::ErrorBadPerlOp
                         ? ""
                         : "; below feature level 9, a lookahead may only follow the leading ^ "
                           "and literal text, and there is no lookbehind");
  }
  return absl::OkStatus();
}

bool PolicyPattern::MatchesRe2(std::string_view name) const {
  return std::ranges::all_of(conditions_, [name](const Condition& condition) {
    const RE2& compiled = Compile(condition);
    return compiled.ok() &&
           RE2::PartialMatch({name.data(), name.size()}, compiled) == condition.must_match;
  });
}

// A pattern such as ^(\w+\.?)*$ takes PCRE2 to its limit for each name that does not match, which
// would stop a partition for minutes. After the first such name, RE2 rules them out in linear time.
bool PolicyPattern::Matches(std::string_view name) const {
  if (!name.starts_with(prefix_)) return false;
  if (exact_) return name == prefix_;
  if (!uses_pcre_ || !Pcre().ok()) return MatchesRe2(name);
  if (filters_with_re2_ && !MatchesRe2(name)) return false;
  const Pattern::Result result = Pcre()->Search(name);
  if (result == Pattern::Result::kLimitExceeded) filters_with_re2_ = CheckRe2().ok();
  return result == Pattern::Result::kMatch;
}

}  // namespace varve::server::queues
