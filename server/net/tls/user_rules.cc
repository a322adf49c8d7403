#include "server/net/tls/user_rules.h"

#include <openssl/x509v3.h>
#include <re2/re2.h>

#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/net/tls/certificates.h"

namespace varve::server {

struct UserRule {
  struct Source {
    std::string_view name;
    std::vector<std::string> (*read)(const X509& certificate);
  };
  const Source* source = nullptr;
  std::optional<RE2> pattern;
  std::string replacement;  // in RE2's syntax
  char letter_case = 0;     // 'L', 'U' or 0
};

namespace {

// Of the kind otherName, only Microsoft's user principal name is read.
const ASN1_STRING* TextOfAlternativeName(const GENERAL_NAME& name) {
  if (name.type != GEN_OTHERNAME) return name.d.ia5;
  const OTHERNAME& other = *name.d.otherName;
  const bool is_upn =
      OBJ_obj2nid(other.type_id) == NID_ms_upn && other.value->type == V_ASN1_UTF8STRING;
  return is_upn ? other.value->value.utf8string : nullptr;
}

template <int kType>
std::vector<std::string> AlternativeNames(const X509& certificate) {
  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names(
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(&certificate, NID_subject_alt_name, nullptr, nullptr)),
      GENERAL_NAMES_free);
  std::vector<std::string> values;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME& name = *sk_GENERAL_NAME_value(names.get(), i);
    if (const ASN1_STRING* text = name.type == kType ? TextOfAlternativeName(name) : nullptr)
      values.emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)),
                          static_cast<size_t>(ASN1_STRING_length(text)));
  }
  return values;
}

// A SPIFFE certificate has exactly one URI.
std::vector<std::string> SpiffeId(const X509& certificate) {
  constexpr std::string_view kScheme = "spiffe://";
  const std::vector<std::string> uris = AlternativeNames<GEN_URI>(certificate);
  if (uris.size() != 1 || !uris[0].starts_with(kScheme)) return {};
  return {uris[0].substr(kScheme.size())};
}

std::vector<std::string> CommonNames(const X509& certificate) {
  return SubjectValues(certificate, NID_commonName);
}

std::vector<std::string> DistinguishedName(const X509& certificate) {
  return {SubjectOf(certificate)};
}

constexpr UserRule::Source kNameSources[] = {
    {"cn", CommonNames},
    {"dn", DistinguishedName},
    {"dns", AlternativeNames<GEN_DNS>},
    {"email", AlternativeNames<GEN_EMAIL>},
    {"upn", AlternativeNames<GEN_OTHERNAME>},
    {"uri", AlternativeNames<GEN_URI>},
    {"spiffe", SpiffeId},
    // The spellings of Kafka's ssl.principal.mapping.rules.
    {"RULE", DistinguishedName},
    {"DEFAULT", DistinguishedName},
};

// Removes and returns the text before the first of `stops` that no backslash escapes.
std::string_view TakeRulePart(std::string_view& text, std::string_view stops) {
  size_t end = 0;
  while (end < text.size() && stops.find(text[end]) == std::string_view::npos)
    end += text[end] == '\\' ? 2 : 1;
  const std::string_view part = text.substr(0, end);
  text.remove_prefix(part.size());
  return part;
}

bool SkipRuleMark(std::string_view& text, char mark) {
  if (!text.starts_with(mark)) return false;
  text.remove_prefix(1);
  return true;
}

// A rule writes a group as $1, and RE2 as \1.
std::string ToRe2Rewrite(std::string_view replacement) {
  std::string rewrite;
  for (size_t at = 0; at < replacement.size(); ++at) {
    const bool escaped = replacement[at] == '\\' && at + 1 < replacement.size();
    if (escaped) ++at;
    if (replacement[at] == '\\') rewrite += '\\';
    rewrite += replacement[at] == '$' && !escaped ? '\\' : replacement[at];
  }
  return rewrite;
}

absl::Status TakeRewriting(std::string_view& text, UserRule& rule) {
  const std::string_view pattern = TakeRulePart(text, "/");
  SkipRuleMark(text, '/');
  const std::string_view replacement = TakeRulePart(text, "/");
  const bool closed = SkipRuleMark(text, '/');
  const absl::string_view flag = absl::StripAsciiWhitespace(ToAbsl(TakeRulePart(text, ",")));
  if (!closed || replacement.empty() || !(flag.empty() || flag == "L" || flag == "U"))
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "must have the form SOURCE:PATTERN/REPLACEMENT/, optionally followed by L or "
                     "U; write any other slash as \\/");
  if (!flag.empty()) rule.letter_case = flag[0];
  const RE2& compiled = rule.pattern.emplace(std::string(pattern), RE2::Quiet);
  if (!compiled.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, "has an invalid pattern: ", compiled.error());
  rule.replacement = ToRe2Rewrite(replacement);
  // Otherwise the habit of writing \1 would make every certificate the user "1".
  if (std::string error; !compiled.CheckRewriteString(rule.replacement, &error) ||
                         RE2::PartialMatch(std::string(replacement), R"((^|[^\\])\\\d)"))
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "has an invalid replacement: write a group as $1 to $9; the pattern has ",
                     compiled.NumberOfCapturingGroups());
  return absl::OkStatus();
}

absl::Status TakeUserRule(std::string_view& text, UserRule& rule) {
  const absl::string_view name = absl::StripAsciiWhitespace(ToAbsl(TakeRulePart(text, ":,")));
  for (const UserRule::Source& source : kNameSources)
    if (absl::EqualsIgnoreCase(ToAbsl(source.name), name)) rule.source = &source;
  if (rule.source == nullptr)
    return MakeError(Reason::CONFIG_FILE_INVALID, "begins with ", QuoteText(ToStd(name)),
                     ", and not with cn, dn, dns, email, upn, uri, spiffe, RULE or DEFAULT");
  if (SkipRuleMark(text, ':')) return TakeRewriting(text, rule);
  if (rule.source->name != "uri") return absl::OkStatus();
  return MakeError(Reason::CONFIG_FILE_INVALID,
                   "needs a pattern, because a URI has a colon and a user name cannot");
}

// Empty unless the pattern matches the whole value.
std::string ApplyUserRule(const UserRule& rule, const std::string& value) {
  if (!rule.pattern) return value;
  re2::StringPiece groups[10];
  const int count = 1 + RE2::MaxSubmatch(rule.replacement);
  std::string name;
  if (!rule.pattern->Match(value, 0, value.size(), RE2::ANCHOR_BOTH, groups, count) ||
      !rule.pattern->Rewrite(&name, rule.replacement, groups, count))
    return "";
  if (rule.letter_case == 'L') absl::AsciiStrToLower(&name);
  if (rule.letter_case == 'U') absl::AsciiStrToUpper(&name);
  return name;
}

}  // namespace

absl::StatusOr<UserRules> UserRules::Parse(std::string_view text, std::string_view setting) {
  UserRules parsed;
  parsed.setting_ = setting;
  do {
    auto rule = std::make_shared<UserRule>();
    if (const absl::Status status = TakeUserRule(text, *rule); !status.ok())
      return MakeError(Reason::CONFIG_FILE_INVALID, "rule ", parsed.rules_.size() + 1, " of ",
                       setting, " ", MessageOf(status));
    parsed.rules_.push_back(std::move(rule));
  } while (SkipRuleMark(text, ',') && !text.empty());
  return parsed;
}

absl::StatusOr<std::string> UserRules::UserOf(const X509& certificate) const {
  std::string cause = StrCat("none of the broker's ", setting_, " matches it");
  for (const auto& rule : rules_) {
    std::set<std::string> names;
    for (const std::string& value : rule->source->read(certificate))
      names.insert(ApplyUserRule(*rule, value));
    names.erase("");
    if (names.empty()) continue;
    const std::string& name = *names.begin();
    if (names.size() == 1 && name.find(':') == std::string::npos) return name;
    cause = StrCat("the rule ", rule->source->name, " of the broker's ", setting_, " gives ",
                   names.size() > 1 ? StrCat(names.size(), " different names")
                                    : StrCat(QuoteText(name), ", and a user name has no colon"));
  }
  return MakeError(Reason::UNAUTHENTICATED, "the client certificate names no user: ", cause,
                   "; its subject is ", QuoteText(SubjectOf(certificate)));
}

}  // namespace varve::server
