#include "server/mirror/mirror_scope.h"

#include <re2/re2.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/base/host_port.h"
#include "common/base/text.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxMirrorPatternBytes = 4'096;
constexpr int kMaxMirrorServers = 16;
constexpr size_t kMaxServerAddressBytes = 300;
constexpr int kMaxRangeBytes = 255;

// Splits "a|b" and "(a|b)". Any other pattern with groups, classes or quoting stays whole.
std::vector<std::string> AlternativesOf(const std::string& pattern) {
  const bool wrapped = pattern.starts_with('(') && pattern.ends_with(')') && pattern[1] != '?';
  const std::string inner = wrapped ? pattern.substr(1, pattern.size() - 2) : pattern;
  if (inner.find_first_of("()[") != std::string::npos || inner.find("\\|") != std::string::npos ||
      inner.find("\\Q") != std::string::npos)
    return {pattern};
  return absl::StrSplit(inner, '|');
}

NamePattern::Range RangeOf(const std::string& pattern, const RE2::Options& options) {
  NamePattern::Range range;
  const RE2 expression(pattern, options);
  if (expression.ok() && expression.PossibleMatchRange(&range.least, &range.most, kMaxRangeBytes))
    return range;
  return {};
}

}  // namespace

absl::StatusOr<NamePattern> NamePattern::Compile(std::string_view what, const std::string& text,
                                                 bool if_empty) {
  NamePattern pattern;
  pattern.if_empty_ = if_empty;
  if (text.empty()) return pattern;
  if (text.size() > kMaxMirrorPatternBytes)
    return MakeError(Reason::INVALID_REQUEST, "the pattern of ", what, " exceeds ",
                     kMaxMirrorPatternBytes, " bytes");
  RE2::Options options;
  options.set_log_errors(false);
  options.set_max_mem(limits::kMiB);
  pattern.expression_ = std::make_shared<RE2>(text, options);
  if (pattern.expression_->ok()) {
    pattern.ranges_.clear();
    for (const std::string& alternative : AlternativesOf(text))
      pattern.ranges_.push_back(RangeOf(alternative, options));
    return pattern;
  }
  return MakeError(
      Reason::INVALID_REQUEST, "the pattern of ", what,
      " is no regular expression such as '.*': ", EscapeText(pattern.expression_->error(), 200));
}

bool NamePattern::Matches(const std::string& name) const {
  if (excluded_ != nullptr && excluded_->Matches(name)) return false;
  return expression_ == nullptr ? if_empty_ : RE2::FullMatch(name, *expression_);
}

NamePattern NamePattern::Without(const NamePattern& excluded) const {
  NamePattern rest = *this;
  rest.excluded_ = std::make_shared<NamePattern>(excluded);
  return rest;
}

absl::StatusOr<NamePattern> PromotedBy(const pb::PromoteMirrorRequest& request) {
  VARVE_ASSIGN_OR_RETURN(const NamePattern topics,
                         NamePattern::Compile("topics", request.topics(), true));
  VARVE_ASSIGN_OR_RETURN(const NamePattern excluded,
                         NamePattern::Compile("excluded topics", request.exclude_topics(), false));
  return topics.Without(excluded);
}

bool NamePattern::MayMatchWithPrefix(const std::string& prefix) const {
  return std::ranges::any_of(ranges_, [&](const Range& range) {
    return prefix <= range.most && range.least.substr(0, prefix.size()) <= prefix;
  });
}

// It ends before any byte that may be a part of a character.
std::string NamePattern::Range::CommonPrefix() const {
  size_t size = 0;
  while (size < least.size() && size < most.size() && least[size] == most[size] &&
         absl::ascii_isprint(static_cast<unsigned char>(least[size])))
    ++size;
  return least.substr(0, size);
}

std::string ProbeName(const std::string& prefix) {
  constexpr size_t kLongestTopicName = 249;
  return (prefix + "0-varve-mirror-probe").substr(0, std::max(prefix.size(), kLongestTopicName));
}

absl::StatusOr<std::unique_ptr<MirrorScope>> MirrorScope::Make(LocalCluster& local,
                                                               const SourceParts& source,
                                                               const pb::MirrorSpec& spec) {
  if (spec.servers().empty() || spec.servers_size() > kMaxMirrorServers)
    return MakeError(Reason::INVALID_REQUEST, "a mirror needs 1 to ", kMaxMirrorServers,
                     " addresses of its source");
  for (const std::string& server : spec.servers()) {
    if (server.size() > kMaxServerAddressBytes)
      return MakeError(Reason::INVALID_REQUEST, "the address ", QuoteText(server), " is too long");
    if (const absl::Status usable = CheckAdvertisedAddress(server); !usable.ok())
      return MakeError(Reason::INVALID_REQUEST, "the source's address ", QuoteText(server),
                       " is not HOST:PORT: ", MessageOf(usable));
  }
  if (!spec.credentials().empty())
    VARVE_RETURN_IF_ERROR(CheckPlainName("credentials", spec.credentials()));
  if (spec.topics().empty())
    return MakeError(Reason::INVALID_REQUEST, "a mirror needs a pattern of topics, such as '.*'");
  VARVE_ASSIGN_OR_RETURN(const NamePattern topics,
                         NamePattern::Compile("topics", spec.topics(), false));
  VARVE_ASSIGN_OR_RETURN(const NamePattern excluded,
                         NamePattern::Compile("excluded topics", spec.exclude_topics(), false));
  VARVE_ASSIGN_OR_RETURN(const NamePattern groups,
                         NamePattern::Compile("groups", spec.groups(), true));
  return std::unique_ptr<MirrorScope>(new MirrorScope{
      local, spec, topics, excluded, groups,
      SourceClient(source, {spec.servers().begin(), spec.servers().end()}, spec.credentials())});
}

}  // namespace varve::server::mirror
