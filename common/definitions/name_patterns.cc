#include "common/definitions/name_patterns.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "common/base/text.h"

namespace varve::definitions {
namespace {

// A symbol is a byte, or one of the constants below.
using Symbols = std::u16string;
using Alternatives = std::vector<Symbols>;
constexpr char16_t kBegin = 256, kEnd = 257, kAnyByte = 258, kAnyRun = 259;
constexpr size_t kMaxPatternBytes = 255;
constexpr int kMaxGroupDepth = 16;

// Multiplies an expression out into sequences of symbols, each of which implies a match. An element
// that has no symbol, such as [a-z], removes the sequences that contain it. One that could change
// the meaning of its surroundings, such as (?i) or a look-ahead, removes all.
class ExpressionExpander {
 public:
  explicit ExpressionExpander(std::string_view expression) : rest_(expression) {}

  Alternatives Expand() {
    Alternatives all = ReadAlternation(0);
    if (!rest_.empty()) GiveUp();
    return failed_ ? Alternatives() : all;
  }
  [[nodiscard]] bool exact() const { return exact_; }

 private:
  bool Take(std::string_view text) {
    if (!rest_.starts_with(text)) return false;
    rest_.remove_prefix(text.size());
    return true;
  }
  Alternatives Omit() {
    exact_ = false;
    return {};
  }
  Alternatives GiveUp() {
    failed_ = true;
    rest_ = {};
    return Omit();
  }
  static Alternatives Only(char16_t symbol) { return {Symbols(1, symbol)}; }
  static Alternatives Byte(char byte) { return Only(static_cast<unsigned char>(byte)); }

  Alternatives ReadAlternation(int depth) {
    if (depth > kMaxGroupDepth) return GiveUp();
    Alternatives all;
    do {
      for (Symbols& each : ReadSequence(depth)) all.push_back(std::move(each));
      if (all.size() > kMaxAlternatives) return GiveUp();
    } while (Take("|"));
    return all;
  }
  Alternatives ReadSequence(int depth) {
    Alternatives heads = {Symbols()};
    while (!rest_.empty() && rest_.front() != '|' && rest_.front() != ')') {
      const Alternatives tails = Repeat(ReadElement(depth));
      if (heads.size() * tails.size() > kMaxAlternatives) return GiveUp();
      Alternatives joined;
      for (const Symbols& head : heads)
        for (const Symbols& tail : tails) joined.push_back(head + tail);
      heads = std::move(joined);
      if (!heads.empty() && heads.front().size() > 2 * kMaxPatternBytes) return GiveUp();
    }
    return heads;
  }
  Alternatives ReadElement(int depth) {
    if (Take("(?:") || Take("(")) {
      Alternatives group = ReadAlternation(depth + 1);
      return Take(")") ? group : GiveUp();
    }
    if (Take("^")) return Anchor(kBegin);
    if (Take("$")) return Anchor(kEnd);
    if (Take(".")) return Only(kAnyByte);
    if (Take("\\")) return ReadEscape();
    if (Take("[")) return ReadClass();
    const char byte = rest_.front();
    rest_.remove_prefix(1);
    // Here these are the start of a special group, a second quantifier, or a count.
    return std::string_view("?*+{").find(byte) == std::string_view::npos ? Byte(byte) : GiveUp();
  }
  Alternatives Anchor(char16_t symbol) {
    return rest_.find_first_of("?*+") == 0 ? GiveUp() : Only(symbol);
  }
  Alternatives ReadEscape() {
    if (rest_.empty()) return GiveUp();
    const char byte = rest_.front();
    rest_.remove_prefix(1);
    if (!absl::ascii_isalnum(static_cast<unsigned char>(byte))) return Byte(byte);
    return std::string_view("dDsSwW").find(byte) == std::string_view::npos ? GiveUp() : Omit();
  }
  Alternatives ReadClass() {
    const size_t end = rest_.find(']');
    const std::string_view inside = rest_.substr(0, end);
    if (end == std::string_view::npos || inside.empty() || inside == "^" ||
        inside.ends_with('\\') || inside.find('[') != std::string_view::npos ||
        inside.find("\\Q") != std::string_view::npos ||
        inside.find("\\E") != std::string_view::npos || inside.ends_with("\\c"))
      return GiveUp();
    rest_.remove_prefix(end + 1);
    return inside.size() == 1 ? Byte(inside.front()) : Omit();
  }
  Alternatives Repeat(Alternatives element) {
    const bool any = element == Only(kAnyByte);
    if (Take("?")) {
      element.emplace_back();
      return element;
    }
    if (Take("+")) return any ? Alternatives{Symbols{kAnyByte, kAnyRun}} : Omit();
    if (!Take("*")) return element;
    exact_ = exact_ && any;
    return any ? Only(kAnyRun) : Alternatives{Symbols()};
  }

  std::string_view rest_;
  bool exact_ = true;
  bool failed_ = false;
};

// Adds the names that a sequence certainly matches.
void AddSequence(std::u16string_view symbols, TranslatedExpression& out) {
  const auto strip_front = [&](char16_t symbol) {
    const size_t count = std::min(symbols.find_first_not_of(symbol), symbols.size());
    symbols.remove_prefix(count);
    return count > 0;
  };
  const auto strip_back = [&](char16_t symbol) {
    const size_t size = symbols.size();
    symbols = symbols.substr(0, symbols.find_last_not_of(symbol) + 1);
    return symbols.size() < size;
  };
  const bool begins = strip_front(kBegin), ends = strip_back(kEnd);
  const bool open_front = strip_front(kAnyRun) || !begins;
  const bool open_back = strip_back(kAnyRun) || !ends;
  // No name is empty, so one arbitrary byte is no condition.
  if (symbols.empty() || symbols == Symbols(1, kAnyByte)) {
    if (open_front || open_back) out.patterns.insert({"", true});
    out.exact = out.exact && (open_front || open_back || symbols.empty());
    return;
  }
  NamePattern pattern{.prefix = open_back};
  bool possible = symbols.back() != kAnyByte && symbols.size() <= kMaxPatternBytes;
  for (const char16_t symbol : symbols) {
    possible = possible && (symbol < kBegin || symbol == kAnyByte);
    // An unescaped dot within a name is nearly always meant as a dot.
    pattern.text += symbol == kAnyByte ? '.' : static_cast<char>(symbol);
  }
  // In an ACL, the name "*" stands for every name.
  possible = possible && IsUtf8(pattern.text) && pattern.text != "*";
  if (possible) out.patterns.insert(std::move(pattern));
  out.exact =
      out.exact && possible && !open_front && symbols.find(kAnyByte) == std::u16string_view::npos;
}

bool HasPrefixOf(const NamePatterns& patterns, std::string_view text) {
  for (size_t size = 0; size <= text.size(); ++size)
    if (patterns.contains({std::string(text.substr(0, size)), true})) return true;
  return false;
}

}  // namespace

bool Covers(const NamePatterns& patterns, const NamePattern& pattern) {
  return patterns.contains(pattern) || HasPrefixOf(patterns, pattern.text);
}

NamePatterns Intersection(const NamePatterns& a, const NamePatterns& b) {
  NamePatterns both;
  for (const NamePattern& pattern : a)
    if (Covers(b, pattern)) both.insert(pattern);
  for (const NamePattern& pattern : b)
    if (Covers(a, pattern)) both.insert(pattern);
  return both;
}

TranslatedExpression TranslateExpression(std::string_view expression) {
  if (expression.empty()) return {};
  if (expression.size() > kMaxExpressionBytes) return {.exact = false};
  ExpressionExpander expander(expression);
  const Alternatives alternatives = expander.Expand();
  TranslatedExpression out{.exact = expander.exact()};
  for (const Symbols& symbols : alternatives) AddSequence(symbols, out);
  if (out.patterns.contains({"", true})) return {.patterns = {{"", true}}};
  return out;
}

std::string ToExpression(const NamePatterns& patterns) {
  if (patterns.contains({"", true})) return ".*";
  std::string expression;
  for (const NamePattern& pattern : patterns) {
    expression += expression.empty() ? "^" : "|^";
    for (const char byte : pattern.text) {
      if (std::string_view("\\^$.|?*+()[]{}").find(byte) != std::string_view::npos)
        expression += '\\';
      expression += byte;
    }
    expression += pattern.prefix ? ".*" : "$";
  }
  return expression;
}

}  // namespace varve::definitions
