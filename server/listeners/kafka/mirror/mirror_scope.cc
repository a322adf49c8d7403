#include "server/listeners/kafka/mirror/mirror_scope.h"

#include <re2/re2.h>

#include <utility>

#include "common/base/host_port.h"
#include "common/base/text.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxMirrorPatternBytes = 4'096;
constexpr int kMaxMirrorServers = 16;
constexpr size_t kMaxServerAddressBytes = 300;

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
  if (pattern.expression_->ok()) return pattern;
  return MakeError(
      Reason::INVALID_REQUEST, "the pattern of ", what,
      " is no regular expression such as '.*': ", EscapeText(pattern.expression_->error(), 200));
}

bool NamePattern::Matches(const std::string& name) const {
  return expression_ == nullptr ? if_empty_ : RE2::FullMatch(name, *expression_);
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
