// MirrorAdmin: changes the spec of a mirror. MirrorHost then replaces the mirror's copiers and its
// supervisor, which continue from the logs.
#include <google/protobuf/util/field_mask_util.h>

#include <algorithm>

#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/mirror/copier.h"
#include "server/mirror/mirror_admin.h"
#include "server/mirror/topic_sync.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kLeavingLookPatience = 20 * kSecond;

absl::StatusOr<pb::MirrorSpec> AlteredSpec(pb::MirrorSpec spec,
                                           const pb::AlterMirrorRequest& request) {
  using google::protobuf::util::FieldMaskUtil;
  google::protobuf::FieldMask mask;
  for (const std::string& field : request.fields()) {
    if (field == "name" || pb::MirrorSpec::descriptor()->FindFieldByName(field) == nullptr)
      return MakeError(Reason::INVALID_REQUEST, "a mirror has no field ", QuoteText(field),
                       " that can change");
    mask.add_paths(field);
  }
  if (mask.paths().empty())
    return MakeError(Reason::INVALID_REQUEST, "the request names nothing to change");
  FieldMaskUtil::MergeOptions options;
  options.set_replace_repeated_fields(true);
  FieldMaskUtil::MergeMessageTo(request.spec(), mask, options, &spec);
  return spec;
}

AsyncOr<SourceMetadata> ReadSameCluster(SourceClient& source, const std::string& cluster_id,
                                        const std::string& where) {
  const std::optional<std::vector<std::string>> all;
  VARVE_CO_ASSIGN_OR_RETURN(SourceMetadata metadata, co_await source.Metadata(all));
  if (CheckSameCluster(cluster_id, metadata))
    co_return MakeError(Reason::MIRROR_REFUSED, where, " belongs to cluster ", metadata.cluster_id,
                        ", and the mirror copies cluster ", cluster_id,
                        "; another cluster needs another mirror");
  co_return metadata;
}

// Each one is asked, because a client would use only the first that answers.
Async<absl::Status> CheckNewAddresses(const SourceParts& parts, const stored::MirrorValue& mirror,
                                      const pb::MirrorSpec& next) {
  const pb::MirrorSpec former = SpecOf(mirror);
  for (const std::string& server : next.servers()) {
    if (std::ranges::count(former.servers(), server) > 0) continue;
    if (mirror.source_cluster_id().empty())
      co_return MakeError(Reason::MIRROR_REFUSED,
                          "the source has no cluster id, so a new address cannot be checked");
    SourceClient source(parts, {server}, next.credentials());
    const auto metadata = co_await ReadSameCluster(source, mirror.source_cluster_id(), server);
    VARVE_CO_RETURN_IF_ERROR(metadata.status());
  }
  co_return absl::OkStatus();
}

// Tries the login, and makes a dry run for the topics that the mirror would create in a new way. A
// change of anything else succeeds without the source.
Async<absl::Status> CheckAlteredScope(const stored::MirrorValue& mirror, const MirrorScope& former,
                                      MirrorScope& next) {
  const bool same_replicas = next.spec.replicas() == former.spec.replicas();
  if (!same_replicas && next.spec.replicas() > next.local.view().brokers().size())
    co_return MakeError(Reason::MIRROR_REFUSED, "this cluster has fewer than ",
                        next.spec.replicas(), " brokers");
  if (next.spec.credentials() == former.spec.credentials() &&
      next.spec.topics() == former.spec.topics() &&
      next.spec.exclude_topics() == former.spec.exclude_topics())
    co_return absl::OkStatus();
  const std::string where = "the source's address";
  VARVE_CO_ASSIGN_OR_RETURN(
      SourceMetadata metadata,
      co_await ReadSameCluster(next.source, mirror.source_cluster_id(), where));
  std::erase_if(metadata.topics, [&](const auto& one) {
    const TopicRef here = next.local.catalogue().Find(one.first);
    return former.Selects(one.first) || (here != nullptr && next.Owns(*here));
  });
  const auto added = std::ranges::find_if(metadata.topics,
                                          [&](const auto& one) { return next.Selects(one.first); });
  if (mirror.promoted() && added != metadata.topics.end())
    co_return MakeError(Reason::MIRROR_REFUSED, "the mirror is promoted, so ", added->first,
                        " needs another mirror");
  Problems problems;
  VARVE_CO_RETURN_IF_ERROR(co_await SyncTopics(next, nullptr, metadata, &problems));
  const auto obstacle = std::ranges::find_if(problems, &Problem::blocking);
  if (obstacle == problems.end()) co_return absl::OkStatus();
  co_return MakeErrorText(Reason::MIRROR_REFUSED, DescribeProblem(ToMessage(*obstacle)));
}

bool MayLackSomething(const TopicEntry& topic, const pb::MirrorProblem& problem) {
  const bool unknown = problem.topic().empty() &&
                       (problem.code() == kNotChecked || problem.code() == kSourceUnavailable ||
                        problem.code() == kSourceRecreated);
  return problem.difference() && (unknown || problem.topic() == topic.name);
}

// Nothing watches the source of these topics afterwards, so they must lack nothing.
absl::Status CheckNothingLeftBehind(const std::vector<TopicRef>& leaving, const ProblemList& list) {
  for (const pb::MirrorProblem& problem : list) {
    const auto lacks = [&](const TopicRef& topic) { return MayLackSomething(*topic, problem); };
    if (std::ranges::any_of(leaving, lacks))
      return MakeError(Reason::MIRROR_REFUSED, DescribeProblem(problem),
                       "; --keep-topics lets the topics leave the mirror anyway");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status NotPromoted(const TopicEntry& topic, std::string_view why) {
  return MakeError(Reason::MIRROR_REFUSED, "topic \"", topic.name, "\" is not promoted", why,
                   "; run 'varve mirror promote' first, with --force and --offset-gap if the "
                   "source is lost or the copy need not be complete");
}

absl::Status CheckUnpromotedAreComplete(const std::vector<TopicRef>& leaving,
                                        const ProblemList& list) {
  for (const pb::MirrorProblem& problem : list)
    for (const TopicRef& topic : leaving)
      if (topic->mirrored && MayLackSomething(*topic, problem))
        return NotPromoted(*topic,
                           StrCat(", and may be incomplete (", DescribeProblem(problem), ")"));
  return absl::OkStatus();
}

// The topics leave first, while their copies know their ends. After a crash in between, the mirror
// reports their names as taken until the call is repeated.
AsyncOr<pb::ChangeMirrorReply> MirrorAdmin::Alter(const pb::AlterMirrorRequest& request) {
  const std::string& name = request.spec().name();
  VARVE_CO_RETURN_IF_ERROR(CheckPlainName("a mirror", name));
  const absl::StatusOr<Index> deciding = co_await local_.ConfirmRevision();
  VARVE_CO_RETURN_IF_ERROR(deciding.status());
  const MirrorRef mirror = local_.catalogue().FindMirror(name);
  if (mirror == nullptr) co_return UnknownMirror(name);
  VARVE_CO_ASSIGN_OR_RETURN(const pb::MirrorSpec spec, AlteredSpec(SpecOf(*mirror), request));
  VARVE_CO_ASSIGN_OR_RETURN(const auto former, MirrorScope::Make(local_, source_, SpecOf(*mirror)));
  VARVE_CO_ASSIGN_OR_RETURN(const auto next, MirrorScope::Make(local_, source_, spec));
  VARVE_CO_RETURN_IF_ERROR(co_await CheckNewAddresses(source_, *mirror, spec));
  VARVE_CO_RETURN_IF_ERROR(co_await CheckAlteredScope(*mirror, *former, *next));
  std::vector<TopicRef> leaving = local_.TopicsOf(name);
  std::erase_if(leaving, [&](const TopicRef& topic) { return next->Selects(topic->name); });
  for (const TopicRef& topic : leaving)
    if (topic->mirrored && !request.keep_topics())
      co_return NotPromoted(*topic, ", and the patterns leave it out without --keep-topics");
  if (request.keep_topics() ? std::ranges::any_of(leaving, &TopicEntry::mirrored)
                            : !leaving.empty()) {
    VARVE_CO_ASSIGN_OR_RETURN(const ProblemList list,
                              co_await CompareNow(name, kLeavingLookPatience));
    VARVE_CO_RETURN_IF_ERROR(request.keep_topics() ? CheckUnpromotedAreComplete(leaving, list)
                                                   : CheckNothingLeftBehind(leaving, list));
  }
  if (!leaving.empty()) VARVE_CO_RETURN_IF_ERROR(co_await Detach(name, leaving));
  const LocalCluster::MirrorEdit replace = [mirror, bytes = spec.SerializeAsString()](
                                               const MirrorRef& now) -> absl::StatusOr<MirrorRef> {
    if (now == nullptr || now->created_ms() != mirror->created_ms() ||
        now->spec() != mirror->spec())
      return MakeError(Reason::MIRROR_REFUSED, "the mirror has changed meanwhile; try again");
    auto value = std::make_shared<stored::MirrorValue>(*now);
    value->set_spec(bytes);
    return MirrorRef(value);
  };
  VARVE_CO_RETURN_IF_ERROR(co_await local_.ChangeMirror(name, replace));
  co_await local_.AwaitBrokers();
  co_return pb::ChangeMirrorReply();
}

}  // namespace varve::server::mirror
