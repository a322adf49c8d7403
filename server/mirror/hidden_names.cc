#include "server/mirror/hidden_names.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/text.h"
#include "server/api/security_service.h"
#include "server/kafka_protocol/wire/describe_acls.h"
#include "server/kafka_protocol/wire/describe_groups.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kNamesPerProbe = 500;
constexpr size_t kMaxHiddenProblems = 100;

// The names to ask for, each with the topics or groups that it stands for.
class NameProbes {
 public:
  NameProbes(const MirrorScope& scope, bool topics)
      : scope_(scope), topics_(topics), pattern_(topics ? scope.topics : scope.groups) {
    for (const NamePattern::Range& range : pattern_.ranges()) {
      open_ended_ = open_ended_ || !range.is_one_name();
      range.is_one_name() ? AddName(range.least) : AddPrefix(range.CommonPrefix());
    }
  }

  [[nodiscard]] bool topics() const { return topics_; }
  [[nodiscard]] std::string_view kind() const { return topics_ ? "topic" : "group"; }
  // Whether an ACL may hide a selected name that has no probe yet.
  [[nodiscard]] bool open_ended() const { return open_ended_; }
  [[nodiscard]] const std::map<std::string, std::string>& subjects() const { return subjects_; }

  // An ACL that allows something also hides its resource, where everyone may use those without one.
  void AddAcls(const kafka::wire::DescribeAclsResponse& acls) {
    constexpr int8_t kTopicType = 2;
    constexpr int8_t kGroupType = 3;
    for (const auto& resource : acls.resources) {
      if (!open_ended_ || resource.resource_type != (topics_ ? kTopicType : kGroupType)) continue;
      const std::string& name = resource.resource_name;
      if (resource.pattern_type == static_cast<int8_t>(PatternType::kLiteral)) {
        if (name != kWildcard) AddName(name);
      } else if (pattern_.MayMatchWithPrefix(name)) {
        AddPrefix(name);
      }
    }
  }

 private:
  void AddName(const std::string& name) {
    if (topics_ ? scope_.Selects(name) : pattern_.Matches(name))
      subjects_.try_emplace(name, StrCat("the ", kind(), " ", QuoteText(name)));
  }

  void AddPrefix(const std::string& prefix) {
    const std::string probe = ProbeName(prefix);
    const auto excluded = [this](const std::string& name) { return scope_.excluded.Matches(name); };
    if (topics_ && excluded(prefix) && excluded(prefix + "Z") && excluded(probe)) return;
    subjects_[probe] = prefix.empty()
                           ? StrCat("every ", kind())
                           : StrCat("every ", kind(), " that begins with ", QuoteText(prefix));
  }

  const MirrorScope& scope_;
  const bool topics_;
  const NamePattern& pattern_;
  bool open_ended_ = false;
  std::map<std::string, std::string> subjects_;
};

// Those of `names` that the user may not describe. A source says so whether they exist or not.
AsyncOr<std::vector<std::string>> FindRefusedNames(SourceClient& source, bool topics,
                                                   std::vector<std::string> names) {
  std::vector<std::string> refused;
  if (topics) {
    const std::optional<std::vector<std::string>> asked = names;
    VARVE_CO_ASSIGN_OR_RETURN(const SourceMetadata metadata, co_await source.Metadata(asked));
    for (const auto& [name, topic] : metadata.topics)
      if (topic.error == kafka::ErrorCode::TOPIC_AUTHORIZATION_FAILED) refused.push_back(name);
    co_return refused;
  }
  kafka::wire::DescribeGroupsRequest request;
  request.groups = names;
  VARVE_CO_ASSIGN_OR_RETURN(const auto response,
                            co_await source.Ask(source.any_broker(), request, 0, 5));
  for (const auto& group : response.groups)
    if (group.error_code == kafka::ErrorCode::GROUP_AUTHORIZATION_FAILED)
      refused.push_back(group.group_id);
  co_return refused;
}

void AddHidden(std::string message, HiddenNames* out) {
  if (out->problems.size() < kMaxHiddenProblems)
    out->problems.push_back(Warning(kSourceHides, std::move(message)));
}

Job AskForNames(SourceClient& source, const NameProbes& probes, HiddenNames* out) {
  const std::map<std::string, std::string>& subjects = probes.subjects();
  for (auto at = subjects.begin(); at != subjects.end();) {
    std::vector<std::string> names;
    for (; at != subjects.end() && names.size() < kNamesPerProbe; ++at) names.push_back(at->first);
    const auto refused = co_await FindRefusedNames(source, probes.topics(), names);
    if (!refused.ok()) {
      out->answered = false;
      AddHidden(StrCat("the source may hide ", probes.kind(), "s: ", MessageOf(refused.status())),
                out);
      break;
    }
    for (const std::string& name : *refused)
      if (const auto subject = subjects.find(name); subject != subjects.end())
        AddHidden(StrCat("the mirror's user may not describe ", subject->second,
                         ", and what the source hides is not copied"),
                  out);
  }
}

}  // namespace

Async<HiddenNames> FindHiddenNames(MirrorScope& scope) {
  HiddenNames out;
  NameProbes topics(scope, /*topics=*/true);
  NameProbes groups(scope, /*topics=*/false);
  if (topics.open_ended() || groups.open_ended()) {
    const auto acls = co_await scope.source.AllAcls();
    out.answered = acls.ok();
    if (acls.ok() && acls->error_code == kafka::ErrorCode::NONE) {
      topics.AddAcls(*acls);
      groups.AddAcls(*acls);
    } else if (!acls.ok() || acls->error_code != kafka::ErrorCode::SECURITY_DISABLED) {
      AddHidden(StrCat("the source's ACLs may hide topics or groups, and cannot be read: ",
                       acls.ok() ? DescribeSourceError(acls->error_code)
                                 : std::string(MessageOf(acls.status()))),
                &out);
    }
  }
  co_await AskForNames(scope.source, topics, &out);
  co_await AskForNames(scope.source, groups, &out);
  co_return out;
}

}  // namespace varve::server::mirror
