#include "client/cli/mirror/mirror_actions.h"

#include <unistd.h>

#include <map>
#include <thread>

#include "client/cli/core/consent.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/mirror/mirror_preview.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/raw_calls.h"

namespace varve::cli {
namespace {

using MirrorClock = std::chrono::steady_clock;

constexpr auto kMirrorPoll = std::chrono::milliseconds(300);
// A leader change on either side passes within this time.
constexpr auto kMirrorPatience = std::chrono::seconds(30);

Status MirrorFailure(std::string message, std::string advice) {
  return Status(
      {.reason = "MIRROR_REFUSED", .message = std::move(message), .advice = std::move(advice)});
}

}  // namespace

MirrorStatusLine::MirrorStatusLine(const GlobalOptions& global)
    : global_(global),
      redraws_(!global.quiet && CanRedraw(STDERR_FILENO)),
      next_note_(MirrorClock::now() + std::chrono::seconds(1)) {}

void MirrorStatusLine::Clear() const {
  if (redraws_) ShowStatusLine("");
}

void MirrorStatusLine::Show(const std::string& text) {
  if (redraws_) return ShowStatusLine(EscapeText(text));
  if (MirrorClock::now() < next_note_) return;
  next_note_ = MirrorClock::now() + std::chrono::seconds(5);
  Note(global_, text);
}

template <class Reply>
Result<Reply> MirrorCommand::Call(const std::string& method,
                                  const google::protobuf::Message& request, bool repeatable) const {
  const Result<std::string> bytes =
      PerformCalls(client_,
                   {"varve.v1.MirrorService/" + method, {request.SerializeAsString()}, repeatable})
          .front();
  if (!bytes.ok()) return bytes.status();
  Reply reply;
  if (!reply.ParseFromString(*bytes))
    return MirrorFailure("the broker's reply does not parse",
                         "Use a varve of the broker's version.");
  return reply;
}

template <class Request>
Status MirrorCommand::Change(const std::string& method, Request request,
                             std::string_view done) const {
  request.set_name(options_.name);
  // A repeatable call is sent again after a second, and a change may wait longer for the source.
  const auto reply = Call<v1::ChangeMirrorReply>(method, request, /*repeatable=*/false);
  if (reply.ok()) Note(global_, StrCat(done, " mirror ", options_.name));
  return reply.status();
}

Status MirrorCommand::Print(const Json& json, const std::string& text) const {
  progress_.Clear();
  if (global_.output == OutputFormat::kTable) return WriteOut(text);
  return WriteOut(DumpObject(json, global_.output));
}
Status MirrorCommand::Print(const google::protobuf::Message& message,
                            const std::string& text) const {
  return Print(MirrorJson(message), text);
}

v1::MirrorSpec MirrorCommand::Spec() const {
  v1::MirrorSpec spec;
  spec.set_name(options_.name);
  for (const std::string& server : options_.servers) spec.add_servers(server);
  spec.set_topics(options_.topics);
  spec.set_exclude_topics(options_.exclude);
  spec.set_groups(options_.groups);
  spec.set_credentials(options_.credentials);
  spec.set_skip_acls(options_.no_acls);
  spec.set_replicas(options_.replicas);
  spec.set_max_bytes_per_second(options_.max_rate);
  return spec;
}

Result<v1::Mirror> MirrorCommand::Fetch() const {
  v1::DescribeMirrorRequest request;
  request.set_name(options_.name);
  return Call<v1::Mirror>("DescribeMirror", request);
}

Status MirrorCommand::DryRun(Status (*preview)(const GlobalOptions&, const MirrorOptions&,
                                               const v1::Mirror&)) const {
  const Result<v1::Mirror> mirror = Fetch();
  return mirror.ok() ? preview(global_, options_, *mirror) : mirror.status();
}

Status MirrorCommand::Confirm(const std::string& question,
                              Result<std::string> (*loss)(const MirrorOptions&,
                                                          const v1::Mirror&)) const {
  return ConfirmNamedLoss(options_.yes, question, [&]() -> Result<std::string> {
    const Result<v1::Mirror> mirror = Fetch();
    if (!mirror.ok()) return mirror.status();
    return loss(options_, *mirror);
  });
}

Result<MirrorProblems> MirrorCommand::Compare() const {
  v1::CheckMirrorRequest request;
  request.set_mirror(options_.name);
  request.add_required_features("mirror_comparison");
  const auto reply = Call<v1::CheckMirrorReply>("CheckMirror", request);
  if (!reply.ok()) return reply.status();
  return reply->problems();
}

std::vector<std::string> MirrorCommand::DifferencesIn(const MirrorProblems& problems) const {
  std::vector<std::string> differences;
  for (const v1::MirrorProblem& one : problems)
    if ((one.blocking() || one.difference()) &&
        !(options_.allow_hidden && one.code() == "source_hides"))
      differences.push_back(StrCat(MirrorProblemText(one), " (", one.code(), ")"));
  return differences;
}

// Ends when every partition has reached the end that the source had at the first look, or has no
// lag because an open transaction holds it back.
Status MirrorCommand::AwaitFirstCopy() const {
  std::map<std::pair<std::string, uint32_t>, int64_t> goals;
  MirrorStatusLine line(global_);
  for (MirrorClock::time_point worked = MirrorClock::now();;
       std::this_thread::sleep_for(kMirrorPoll)) {
    const Result<v1::Mirror> mirror = Fetch();
    if (!mirror.ok()) return mirror.status();
    const std::string& state = mirror->state();
    bool done = state == "following" || state == "incomplete" || state == "promoted";
    for (const v1::MirrorProblem& problem : mirror->problems())
      if (problem.code() == "transaction_open") goals[{problem.topic(), problem.partition()}] = 0;
    for (const v1::MirrorPartition& one : mirror->partitions()) {
      if (!one.checked()) continue;
      const int64_t goal =
          goals.try_emplace({one.topic(), one.partition()}, one.source_end_offset()).first->second;
      done = done && (one.end_offset() >= goal || one.lag_ms() == 0);
    }
    if (done && state == "incomplete") {
      line.Clear();
      Note(global_, "the copy may be incomplete; 'varve mirror describe' shows why");
    }
    if (done) return {};
    if (state != "stopped" && state != "paused") worked = MirrorClock::now();
    if (state == "paused" || MirrorClock::now() - worked > kMirrorPatience)
      return MirrorFailure("the mirror is " + state, "'varve mirror describe' shows why.");
    line.Show(mirror->lag_records() < 0
                  ? state
                  : StrCat(state, ": ", MirrorProgress(*mirror), " copied, ",
                           HumanCount(static_cast<double>(mirror->lag_records())),
                           " offsets to go"));
  }
}

// A partition whose leader does not answer must not pass as verified.
Result<v1::Mirror> MirrorCommand::AwaitPartitions() const {
  for (const auto deadline = MirrorClock::now() + kMirrorPatience;;
       std::this_thread::sleep_for(kMirrorPoll)) {
    Result<v1::Mirror> mirror = Fetch();
    if (mirror.ok() && mirror->partition_count() == 0)
      return MirrorFailure("the mirror has no topic that is still copied",
                           "Verify a mirror before you promote it.");
    if (!mirror.ok() ||
        static_cast<uint32_t>(mirror->partitions_size()) >= mirror->partition_count())
      return mirror;
    if (MirrorClock::now() > deadline)
      return MirrorFailure("some mirrored partitions have no leader", "Run 'varve doctor'.");
  }
}

Status MirrorCommand::VerifyPartition(const v1::MirrorPartition& partition, int64_t all_offsets,
                                      Verified* total) {
  // A partition that retention has emptied may still have a doubt to dismiss.
  if (partition.end_offset() == 0) return {};
  v1::VerifyMirrorRequest request;
  request.set_name(options_.name);
  request.set_topic(partition.topic());
  request.set_partition(partition.partition());
  request.set_from_offset(partition.start_offset());
  request.set_to_offset(partition.end_offset());
  for (auto deadline = MirrorClock::now() + kMirrorPatience;;) {
    const auto reply = Call<v1::VerifyMirrorReply>("VerifyMirror", request);
    if (HasReason(reply.status(), Reason::MIRROR_REFUSED)) {
      total->differences.push_back(
          StrCat(partition.topic(), "/", partition.partition(), ": ", reply.status().message()));
      return {};
    }
    if (!reply.ok()) {
      const bool passes =
          reply.status().retryable() ||
          HasReason(reply.status(), Reason::SOURCE_FAILED, Reason::OFFSET_OUT_OF_RANGE);
      if (!passes || MirrorClock::now() > deadline) return reply.status();
      std::this_thread::sleep_for(kMirrorPoll);
      continue;
    }
    deadline = MirrorClock::now() + kMirrorPatience;
    total->records += reply->records();
    total->compacted += reply->compacted();
    total->offsets += reply->next_offset() - request.from_offset();
    progress_.Show(StrCat("compared ", total->offsets, " of ", all_offsets, " offsets"));
    if (!reply->difference().empty())
      total->differences.push_back(
          StrCat(partition.topic(), "/", partition.partition(), ": ", reply->difference()));
    if (!reply->difference().empty() || reply->next_offset() >= request.to_offset()) return {};
    request.set_from_offset(reply->next_offset());
  }
}

CommandEnd MirrorCommand::Check() {
  v1::CheckMirrorRequest request;
  *request.mutable_spec() = Spec();
  const auto reply = Call<v1::CheckMirrorReply>("CheckMirror", request);
  if (!reply.ok()) return reply.status();
  if (Status written = Print(*reply, RenderMirrorCheck(*reply)); !written.ok()) return written;
  if (!reply->problems().empty() && reply->problems(0).blocking())
    return MirrorFailure("the mirror cannot be created",
                         "Remove the errors; see docs/guides/mirroring.md.");
  if (!DifferencesIn(reply->problems()).empty())
    return MirrorFailure("the mirror can be created, but its copy may be incomplete",
                         "Remove the differences, which would hold up its promotion.");
  Note(global_, "nothing blocks the mirror");
  return {};
}

CommandEnd MirrorCommand::Create() {
  v1::CreateMirrorRequest request;
  *request.mutable_spec() = Spec();
  const auto reply = Call<v1::CheckMirrorReply>("CreateMirror", request, /*repeatable=*/false);
  if (!reply.ok()) return reply.status();
  if (Status written = Print(*reply, RenderMirrorCheck(*reply)); !written.ok()) return written;
  Note(global_, StrCat("created mirror ", options_.name));
  return options_.wait ? AwaitFirstCopy() : Status();
}

CommandEnd MirrorCommand::Alter() {
  if (options_.dry_run) return DryRun(PreviewMirrorAlteration);
  if (options_.keep_topics)
    if (Status agreed = Confirm("Alter the mirror?", MirrorAlterationLoss); !agreed.ok())
      return agreed;
  v1::AlterMirrorRequest request;
  *request.mutable_spec() = Spec();
  request.mutable_fields()->Add(options_.changed.begin(), options_.changed.end());
  request.set_keep_topics(options_.keep_topics);
  const auto reply = Call<v1::ChangeMirrorReply>("AlterMirror", request, /*repeatable=*/false);
  if (!reply.ok()) return reply.status();
  Note(global_, StrCat("altered mirror ", options_.name));
  if (options_.keep_topics)
    Note(global_, "not checked: whether the source has later records of the topics that left");
  return {};
}

CommandEnd MirrorCommand::List() {
  const auto reply = Call<v1::ListMirrorsReply>("ListMirrors", v1::ListMirrorsRequest());
  if (!reply.ok()) return reply.status();
  if (global_.output == OutputFormat::kTable) return WriteOut(RenderMirrorList(*reply));
  return WriteOut(DumpJson(EachAsJson(reply->mirrors(), MirrorJson), global_.output));
}

CommandEnd MirrorCommand::Describe() {
  if (options_.wait)
    if (Status copied = AwaitFirstCopy(); !copied.ok()) return copied;
  const Result<v1::Mirror> mirror = Fetch();
  if (!mirror.ok()) return mirror.status();
  return Print(*mirror, RenderMirror(*mirror, options_.partitions));
}

CommandEnd MirrorCommand::Verify() {
  // The comparison waits for the records that the source has now, so that these are verified too.
  Result<MirrorProblems> problems = Compare();
  if (!problems.ok()) return problems.status();
  const Result<v1::Mirror> mirror = AwaitPartitions();
  if (!mirror.ok()) return mirror.status();
  Verified total;
  for (const v1::MirrorPartition& partition : mirror->partitions())
    if (Status status = VerifyPartition(partition, mirror->copied_records(), &total); !status.ok())
      return InContext(StrCat(partition.topic(), "/", partition.partition()), status);
  // Meanwhile the copy has gone on, and equal records have dismissed their doubts.
  if (!DifferencesIn(*problems).empty()) problems = Compare();
  if (!problems.ok()) return problems.status();
  for (std::string& one : DifferencesIn(*problems)) total.differences.push_back(std::move(one));
  std::string text =
      StrCat(total.records, " records of ", mirror->partitions_size(), " partitions are equal\n");
  if (total.compacted > 0)
    text += StrCat(total.compacted,
                   " records were compacted on one side only, so the latest value of each key "
                   "was compared\n");
  if (mirror->lag_records() > 0)
    text += StrCat(mirror->lag_records(), " offsets were not yet copied\n");
  text += "not compared: records that the source no longer retains\n";
  if (HasMirrorProblem(*problems, "source_hides"))
    text += "not compared: topics that the source hides from the mirror's user\n";
  for (const std::string& difference : total.differences) text += EscapeText(difference) + "\n";
  const Json json = {{"partitions", mirror->partitions_size()},
                     {"records", total.records},
                     {"compacted", total.compacted},
                     {"lag_records", mirror->lag_records()},
                     {"differences", total.differences}};
  if (Status written = Print(json, text); !written.ok() || total.differences.empty())
    return written;
  return MirrorFailure(StrCat(total.differences.size(), " differences from the source were found"),
                       "docs/guides/mirroring.md says what to do about each problem.");
}

CommandEnd MirrorCommand::Pause() {
  return Change("PauseMirror", v1::PauseMirrorRequest(), "paused");
}

CommandEnd MirrorCommand::Resume() {
  if (options_.dry_run) return DryRun(PreviewResumption);
  if (options_.accept_loss)
    if (Status agreed = Confirm("Continue without those records?", ResumptionLoss); !agreed.ok())
      return agreed;
  v1::ResumeMirrorRequest request;
  request.set_accept_loss(options_.accept_loss);
  return Change("ResumeMirror", request, "resumed");
}

CommandEnd MirrorCommand::Promote() {
  if (options_.dry_run) return DryRun(PreviewPromotion);
  if (options_.force)
    if (Status agreed = Confirm("Promote them as they are?", ForcedPromotionLoss); !agreed.ok())
      return agreed;
  v1::PromoteMirrorRequest request;
  request.set_name(options_.name);
  request.set_topics(options_.topics);
  request.set_exclude_topics(options_.exclude);
  if (!options_.exclude.empty()) request.add_required_features("promotion_exclude");
  request.set_force(options_.force);
  request.set_allow_hidden(options_.allow_hidden);
  if (options_.offset_gap) request.set_offset_gap(*options_.offset_gap);
  if (request.offset_gap() != 0) request.add_required_features("promotion_gap");
  const MirrorClock::time_point deadline = MirrorClock::now() + options_.promote_wait;
  Result<v1::PromoteMirrorReply> reply = Call<v1::PromoteMirrorReply>("PromoteMirror", request);
  for (MirrorStatusLine line(global_); MirrorClock::now() < deadline;) {
    if (reply.ok() ? reply->waiting_for().empty() : !reply.status().retryable()) break;
    line.Show("waiting: " +
              (reply.ok() ? reply->waiting_for(0) : std::string(reply.status().message())));
    std::this_thread::sleep_for(kMirrorPoll);
    reply = Call<v1::PromoteMirrorReply>("PromoteMirror", request);
  }
  if (!reply.ok()) return reply.status();
  std::string text = RenderMirrorProblems(reply->warnings());
  for (const std::string& topic : reply->topics()) text += StrCat("promoted ", topic, "\n");
  for (const std::string& writers : reply->writers()) text += EscapeText(writers) + "\n";
  for (const std::string& reason : reply->waiting_for())
    text += StrCat("waiting: ", EscapeText(reason), "\n");
  if (Status written = Print(*reply, text); !written.ok()) return written;
  if (reply->waiting_for().empty()) {
    Note(global_,
         "not checked: whether an idle producer will write to the source again; "
         "'varve mirror describe' reports such records");
    return {};
  }
  return MirrorFailure("the promotion is not complete: " + reply->waiting_for(0),
                       "Remove the cause and run the command again. If the source is lost, add "
                       "--force and --offset-gap.");
}

CommandEnd MirrorCommand::Delete() {
  if (options_.dry_run) return DryRun(PreviewMirrorDeletion);
  if (options_.keep_topics)
    if (Status agreed = Confirm("Delete the mirror?", MirrorDeletionLoss); !agreed.ok())
      return agreed;
  v1::DeleteMirrorRequest request;
  request.set_keep_topics(options_.keep_topics);
  // The differences go with the mirror, so they are shown once more.
  const Result<v1::Mirror> mirror = Fetch();
  const Status status = Change("DeleteMirror", request, "deleted");
  if (!status.ok() || !mirror.ok()) return status;
  if (options_.keep_topics) Note(global_, "not checked: whether the source has later records");
  for (const std::string& difference : DifferencesIn(mirror->problems())) Note(global_, difference);
  return status;
}

}  // namespace varve::cli
