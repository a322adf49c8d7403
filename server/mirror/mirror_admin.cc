#include "server/mirror/mirror_admin.h"

#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/new_history.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxMirrors = 100;
constexpr int kMaxDescribedProblems = 1'000;
constexpr int64_t kFollowingLagMs = 5'000;
constexpr Nanos kPromotePatience = 8 * kSecond;
constexpr Nanos kComparisonPatience = 40 * kSecond;
constexpr Nanos kLastLookPatience = 20 * kSecond;
constexpr std::string_view kPausedText = "the mirror is paused";

template <class Request, class Answer>
AdminRequest AdmittedAs(Answer (MirrorAdmin::* /*method*/)(const Request&),
                        const std::string& bytes) {
  Request request;
  if (bytes.size() > kMaxMirrorRequestBytes || !request.ParseFromString(bytes)) return {};
  return {request, {.bytes = bytes.size()}, ", " + EscapeText(request.ShortDebugString(), 1'000)};
}

pb::MirrorProblem NotCompared(std::string_view why) {
  return ToMessage(
      Warning(kNotChecked, StrCat("whether the source has more than this cluster: ", why)));
}

// The new history outlasts the mirror, so a topic keeps a value that names no mirror.
LocalCluster::TopicEdit DetachmentAfter(LocalCluster::TopicEdit promote) {
  return [promote = std::move(promote)](const TopicEntry& topic, stored::TopicMirror& mirror) {
    promote(topic, mirror);
    mirror.clear_mirror();
    mirror.clear_source_topic_id();
    mirror.clear_promoted_ends();
    return mirror.offset_gap() != 0 || mirror.first_term() != 0;
  };
}

// The state in `status` is set if the controller has compared the topics. Its problems are ranked.
std::string StateOf(const stored::MirrorValue& mirror, const pb::Mirror& status) {
  if (mirror.promoted() && status.partition_count() == 0) return "promoted";
  if (mirror.paused()) return "paused";
  if (!status.problems().empty() && status.problems(0).blocking()) return "stopped";
  if (status.state().empty() || status.lag_records() < 0) return "starting";
  const bool held =
      std::ranges::count(status.problems(), kTransactionOpen, &pb::MirrorProblem::code) > 0;
  if (status.lag_ms() >= kFollowingLagMs && !held) return "copying";
  return !status.problems().empty() && status.problems(0).difference() ? "incomplete" : "following";
}

}  // namespace

void AddUpPartitions(pb::Mirror* mirror) {
  for (const pb::MirrorPartition& one : mirror->partitions()) {
    mirror->set_lag_records(
        AddCounts(mirror->lag_records(), one.source_end_offset() - one.end_offset()));
    mirror->set_copied_records(
        AddCounts(mirror->copied_records(), one.end_offset() - one.start_offset()));
    mirror->set_lag_ms(std::max(mirror->lag_ms(), one.lag_ms()));
  }
}

MirrorAdmin::MirrorAdmin(LocalCluster& local, const SourceParts& source,
                         FindSupervisor find_supervisor)
    : local_(local), source_(source), find_supervisor_(std::move(find_supervisor)) {}

AsyncOr<std::string> MirrorAdmin::Route(Rpc rpc, std::string request) {
  pb::PromoteMirrorRequest promote;
  pb::CheckMirrorRequest check;
  if (rpc == Rpc::kPromoteMirror) promote.ParseFromString(request);
  if (rpc == Rpc::kCheckMirror) check.ParseFromString(request);
  if (promote.force() && !promote.has_offset_gap())
    co_return OffsetGapNotChosen("a forced promotion");
  VARVE_CO_RETURN_IF_ERROR(CheckOffsetGap(promote.offset_gap()));
  GroupId group = kMetadataGroup;
  if (rpc == Rpc::kVerifyMirror) {
    pb::VerifyMirrorRequest verify;
    verify.ParseFromString(request);
    VARVE_CO_ASSIGN_OR_RETURN(
        group, local_.catalogue().FindGroup(verify.topic(), PartitionId(verify.partition())));
  } else if (RowOf(rpc).kind != RpcKind::kChange && check.mirror().empty()) {
    co_return co_await Run(rpc, request);
  }
  stored::MirrorCall call = CallOf(stored::MirrorCall::KIND_OPERATOR);
  call.set_method(std::string(RowOf(rpc).method));
  call.set_request(request);
  co_return co_await local_.CallLeader(group, call);
}

template <class Request, class Answer>
AsyncOr<std::string> MirrorAdmin::Invoke(AsyncOr<Answer> (MirrorAdmin::*method)(const Request&),
                                         std::string bytes) {
  Request request;
  if (!request.ParseFromString(bytes))
    co_return MakeError(Reason::INVALID_REQUEST, "the request does not parse");
  VARVE_CO_ASSIGN_OR_RETURN(const Answer answer, co_await (this->*method)(request));
  co_return answer.SerializeAsString();
}

template <class Use>
auto MirrorAdmin::WithMethod(Rpc rpc, Use use) {
  switch (rpc) {
    case Rpc::kCheckMirror:
      return use(&MirrorAdmin::Check);
    case Rpc::kCreateMirror:
      return use(&MirrorAdmin::Create);
    case Rpc::kAlterMirror:
      return use(&MirrorAdmin::Alter);
    case Rpc::kDescribeMirror:
      return use(&MirrorAdmin::Describe);
    case Rpc::kVerifyMirror:
      return use(&MirrorAdmin::Verify);
    case Rpc::kPauseMirror:
      return use(&MirrorAdmin::Pause);
    case Rpc::kResumeMirror:
      return use(&MirrorAdmin::Resume);
    case Rpc::kPromoteMirror:
      return use(&MirrorAdmin::Promote);
    case Rpc::kDeleteMirror:
      return use(&MirrorAdmin::Delete);
    default:
      return use(&MirrorAdmin::List);
  }
}

AdminRequest MirrorAdmin::Admitted(Rpc rpc, const std::string& bytes) {
  return WithMethod(rpc, [&bytes](auto method) { return AdmittedAs(method, bytes); });
}

AsyncOr<std::string> MirrorAdmin::Run(Rpc rpc, std::string request) {
  return WithMethod(rpc, [&](auto method) { return Invoke(method, std::move(request)); });
}

// --- Calls that change nothing

AsyncOr<pb::CheckMirrorReply> MirrorAdmin::Check(const pb::CheckMirrorRequest& request) {
  if (!request.mirror().empty()) {
    pb::CheckMirrorReply reply;
    VARVE_CO_ASSIGN_OR_RETURN(*reply.mutable_problems(),
                              co_await CompareNow(request.mirror(), kComparisonPatience));
    co_return reply;
  }
  VARVE_CO_ASSIGN_OR_RETURN(const auto scope, MirrorScope::Make(local_, source_, request.spec()));
  Comparison comparison(*scope, Term());
  co_return co_await comparison.Preview();
}

AsyncOr<ProblemList> MirrorAdmin::CompareNow(std::string name, Nanos patience) {
  const MirrorRef mirror = local_.catalogue().FindMirror(name);
  if (mirror == nullptr) co_return UnknownMirror(name);
  VARVE_CO_ASSIGN_OR_RETURN(Supervisor* const supervisor, find_supervisor_(name));
  if (!mirror->paused()) {
    // A source that was switched off may not even refuse the connection.
    const Future<absl::StatusOr<ProblemList>> list(local_.runtime(), patience);
    supervisor->Compare(list.Setter());
    absl::StatusOr<ProblemList> found = co_await list;
    if (found.ok()) co_return found;
  }
  ProblemList unknown;
  *unknown.Add() = NotCompared(mirror->paused() ? kPausedText : "it does not answer in time");
  co_return unknown;
}

AsyncOr<pb::ListMirrorsReply> MirrorAdmin::List(const pb::ListMirrorsRequest& /*request*/) {
  pb::ListMirrorsReply reply;
  const std::map<std::string, MirrorRef> mirrors = local_.catalogue().Mirrors();
  for (const auto& entry : mirrors) {
    pb::DescribeMirrorRequest one;
    one.set_name(entry.first);
    absl::StatusOr<pb::Mirror> mirror = co_await Describe(one);
    if (!mirror.ok()) continue;  // It was deleted meanwhile.
    mirror->clear_topics();
    mirror->clear_partitions();
    *reply.add_mirrors() = *std::move(mirror);
  }
  co_return reply;
}

AsyncOr<pb::Mirror> MirrorAdmin::Describe(const pb::DescribeMirrorRequest& request) {
  VARVE_CO_RETURN_IF_ERROR(CheckPlainName("a mirror", request.name()));
  pb::Mirror out = co_await local_.GatherStatus(request.name());
  const MirrorRef mirror = local_.catalogue().FindMirror(request.name());
  if (mirror == nullptr) co_return UnknownMirror(request.name());
  *out.mutable_spec() = SpecOf(*mirror);
  out.set_source_cluster_id(mirror->source_cluster_id());
  out.set_created_ms(mirror->created_ms());
  for (const TopicRef& topic : local_.TopicsOf(request.name())) {
    pb::MirrorTopic& added = *out.add_topics();
    added.set_name(topic->name);
    added.set_partitions(static_cast<uint32_t>(topic->partitions.size()));
    added.set_promoted(!topic->mirrored);
    if (topic->mirrored) out.set_partition_count(out.partition_count() + added.partitions());
  }
  out.set_topic_count(static_cast<uint32_t>(out.topics_size()));
  if (mirror->paused()) *out.add_problems() = NotCompared(kPausedText);
  AddUpPartitions(&out);
  if (std::cmp_less(std::ranges::count(out.partitions(), true, &pb::MirrorPartition::checked),
                    out.partition_count()))
    out.set_lag_records(-1);
  RankProblems(kMaxDescribedProblems, out.mutable_problems());
  out.set_state(StateOf(*mirror, out));
  co_return out;
}

AsyncOr<pb::VerifyMirrorReply> MirrorAdmin::Verify(const pb::VerifyMirrorRequest& request) {
  const MirrorRef mirror = local_.catalogue().FindMirror(request.name());
  if (mirror == nullptr) co_return UnknownMirror(request.name());
  VARVE_CO_ASSIGN_OR_RETURN(const auto scope, MirrorScope::Make(local_, source_, SpecOf(*mirror)));
  const TopicRef topic = local_.catalogue().Find(request.topic());
  if (topic == nullptr || !scope->Owns(*topic))
    co_return MakeError(Reason::UNKNOWN_TOPIC, "the mirror has no topic ",
                        QuoteText(request.topic()));
  VARVE_CO_RETURN_IF_ERROR(CheckPartition(*topic, PartitionId(request.partition())));
  co_return co_await VerifyPartition(*scope, topic, request, &verifications_);
}

// --- Changes

AsyncOr<pb::CheckMirrorReply> MirrorAdmin::Create(const pb::CreateMirrorRequest& request) {
  const std::string& name = request.spec().name();
  VARVE_CO_RETURN_IF_ERROR(CheckPlainName("a mirror", name));
  const absl::Status exists =
      MakeError(Reason::ALREADY_EXISTS, "mirror \"", name, "\" exists already");
  if (local_.catalogue().FindMirror(name) != nullptr) co_return exists;
  pb::MirrorSpec spec = request.spec();
  spec.DiscardUnknownFields();
  pb::CheckMirrorRequest check;
  *check.mutable_spec() = spec;
  VARVE_CO_ASSIGN_OR_RETURN(const pb::CheckMirrorReply reply, co_await Check(check));
  if (!reply.problems().empty() && reply.problems(0).blocking())
    co_return MakeError(Reason::MIRROR_REFUSED, DescribeProblem(reply.problems(0)),
                        "; 'varve mirror check' lists every obstacle");
  auto value = std::make_shared<stored::MirrorValue>();
  value->set_spec(spec.SerializeAsString());
  value->set_source_cluster_id(reply.source_cluster_id());
  value->set_created_ms(local_.runtime().clock.Wall().value());
  const LocalCluster::MirrorEdit create =
      [value, exists,
       &catalogue = local_.catalogue()](const MirrorRef& former) -> absl::StatusOr<MirrorRef> {
    if (former != nullptr) return exists;
    if (catalogue.Mirrors().size() >= kMaxMirrors)
      return MakeError(Reason::MIRROR_REFUSED, "the cluster has ", kMaxMirrors, " mirrors already");
    return MirrorRef(value);
  };
  VARVE_CO_RETURN_IF_ERROR(co_await local_.ChangeMirror(name, create));
  co_await local_.AwaitBrokers();
  co_return reply;
}

Async<absl::Status> MirrorAdmin::SetPaused(const std::string& name, bool paused) {
  return local_.EditMirror(name,
                           [paused](stored::MirrorValue& mirror) { mirror.set_paused(paused); });
}

AsyncOr<pb::ChangeMirrorReply> MirrorAdmin::Pause(const pb::PauseMirrorRequest& request) {
  VARVE_CO_RETURN_IF_ERROR(co_await SetPaused(request.name(), true));
  co_await local_.AwaitBrokers();
  co_return pb::ChangeMirrorReply();
}

// A partition whose cause remains stops again at once.
AsyncOr<pb::ChangeMirrorReply> MirrorAdmin::Resume(const pb::ResumeMirrorRequest& request) {
  std::vector<TopicRef> topics = local_.TopicsOf(request.name());
  std::erase_if(topics, [](const TopicRef& topic) { return topic->mirror->faults().empty(); });
  const LocalCluster::TopicEdit clear = [accept = request.accept_loss()](
                                            const TopicEntry&, stored::TopicMirror& mirror) {
    google::protobuf::RepeatedPtrField<stored::MirrorFault> former;
    former.Swap(mirror.mutable_faults());
    for (stored::MirrorFault& fault : former) {
      if (accept && fault.code() == kRecordsMissed) fault.set_accepted(true);
      if (fault.accepted() || (!accept && IsDoubt(fault.code()))) *mirror.add_faults() = fault;
    }
    return true;
  };
  VARVE_CO_RETURN_IF_ERROR(co_await local_.EditTopics(topics, clear));
  VARVE_CO_RETURN_IF_ERROR(co_await SetPaused(request.name(), false));
  co_await local_.AwaitBrokers();
  co_return pb::ChangeMirrorReply();
}

AsyncOr<pb::PromoteMirrorReply> MirrorAdmin::Promote(const pb::PromoteMirrorRequest& request) {
  const absl::StatusOr<Index> deciding = co_await local_.ConfirmRevision();
  VARVE_CO_RETURN_IF_ERROR(deciding.status());
  if (local_.catalogue().FindMirror(request.name()) == nullptr)
    co_return UnknownMirror(request.name());
  VARVE_CO_ASSIGN_OR_RETURN(Supervisor* const supervisor, find_supervisor_(request.name()));
  const std::shared_ptr<const Supervisor::Promotion> promotion = supervisor->Promote(request);
  const bool same = SelectSame(promotion->request, request);
  const MonoTime patience_ends = local_.Now() + kPromotePatience;
  while (!promotion->outcome && local_.Now() < patience_ends)
    co_await Sleep(local_.runtime(), 20 * kMillisecond);
  if (same && promotion->outcome) co_return *promotion->outcome;
  pb::PromoteMirrorReply reply;
  reply.add_waiting_for(same ? "the source or the brokers have not answered yet"
                             : "another promotion is running");
  co_return reply;
}

AsyncOr<pb::ChangeMirrorReply> MirrorAdmin::Delete(const pb::DeleteMirrorRequest& request) {
  const std::string& name = request.name();
  const auto check_promoted = [&] {
    for (const TopicRef& topic : local_.TopicsOf(name))
      if (topic->mirrored && !request.keep_topics()) return NotPromoted(*topic);
    return absl::OkStatus();
  };
  VARVE_CO_RETURN_IF_ERROR(check_promoted());
  if (std::ranges::any_of(local_.TopicsOf(name), &TopicEntry::mirrored)) {
    VARVE_CO_ASSIGN_OR_RETURN(const ProblemList list, co_await CompareNow(name, kLastLookPatience));
    VARVE_CO_RETURN_IF_ERROR(CheckUnpromotedAreComplete(local_.TopicsOf(name), list));
  }
  // Nothing watches the source afterwards, so this is the last chance to find records left there.
  if (const MirrorRef mirror = local_.catalogue().FindMirror(name);
      mirror != nullptr && !mirror->paused() && !request.keep_topics() &&
      (mirror->promoted() || !mirror->promoted_topics().empty())) {
    VARVE_CO_ASSIGN_OR_RETURN(const ProblemList list, co_await CompareNow(name, kLastLookPatience));
    // The comparison may have begun to copy a topic.
    VARVE_CO_RETURN_IF_ERROR(check_promoted());
    if (!list.empty() && list[0].difference())
      co_return MakeError(Reason::MIRROR_REFUSED, DescribeProblem(list[0]),
                          "; to delete the mirror anyway, pause it first");
  }
  VARVE_CO_RETURN_IF_ERROR(co_await SetPaused(name, true));
  VARVE_CO_RETURN_IF_ERROR(co_await Detach(name, local_.TopicsOf(name)));
  const LocalCluster::MirrorEdit remove = [](const MirrorRef&) { return MirrorRef(); };
  VARVE_CO_RETURN_IF_ERROR(co_await local_.ChangeMirror(name, remove));
  co_await local_.AwaitBrokers();
  co_return pb::ChangeMirrorReply();
}

Async<absl::Status> MirrorAdmin::Detach(std::string name, std::vector<TopicRef> topics) {
  const pb::Mirror status = co_await local_.GatherStatus(name);
  VARVE_CO_ASSIGN_OR_RETURN(const Supervisor* supervisor, find_supervisor_(name));
  const LocalCluster::TopicEdit detach =
      DetachmentAfter(supervisor->promoter().PromotionAt(status, 0));
  co_return co_await local_.EditTopics(topics, detach);
}

Async<absl::Status> MirrorAdmin::StoreFault(const stored::MirrorCall& call) {
  TopicId id;
  std::copy_n(call.topic_id().begin(), std::min(call.topic_id().size(), id.bytes.size()),
              id.bytes.begin());
  const TopicRef topic = local_.catalogue().FindById(id);
  std::vector<TopicRef> topics;
  if (topic != nullptr) topics.push_back(topic);
  return local_.EditTopics(
      std::move(topics), [fault = call.fault()](const TopicEntry&, stored::TopicMirror& mirror) {
        const auto same = std::find_if(
            mirror.mutable_faults()->begin(), mirror.mutable_faults()->end(),
            [&](const stored::MirrorFault& one) {
              return one.partition() == fault.partition() && one.code() == fault.code();
            });
        if (fault.accepted()) {
          // A verification dismisses a doubt about the offsets that it has covered.
          if (same != mirror.mutable_faults()->end() && same->end_offset() <= fault.end_offset())
            mirror.mutable_faults()->erase(same);
        } else if (same != mirror.mutable_faults()->end()) {
          *same = fault;
        } else if (!mirror.promoted() && mirror.faults_size() < kMaxTopicFaults) {
          *mirror.add_faults() = fault;
        }
        return true;
      });
}

}  // namespace varve::server::mirror
