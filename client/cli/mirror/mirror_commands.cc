#include "client/cli/mirror/mirror_commands.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <thread>
#include <utility>

#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/mirror/mirror_output.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/raw_calls.h"

namespace varve::cli {
namespace {

using MirrorClock = std::chrono::steady_clock;

constexpr auto kMirrorPoll = std::chrono::milliseconds(300);
// A broker may need this long to find out why a source does not answer.
constexpr auto kMirrorCallTimeout = std::chrono::seconds(60);
// A leader change on either side passes within this time.
constexpr auto kMirrorPatience = std::chrono::seconds(30);

struct MirrorOptions {
  std::string name;
  std::vector<std::string> servers;
  std::string topics;
  std::string exclude;
  std::string groups;
  std::string credentials;
  bool no_acls = false;
  uint32_t replicas = 0;
  uint64_t max_rate = 0;
  bool wait = false;
  bool partitions = false;
  bool accept_loss = false;
  bool force = false;
  bool allow_hidden = false;
  bool keep_topics = false;
  int64_t offset_gap = 0;
  std::chrono::nanoseconds promote_wait = std::chrono::minutes(2);
};

Status MirrorFailure(std::string message, std::string advice) {
  return Status(
      {.reason = "MIRROR_REFUSED", .message = std::move(message), .advice = std::move(advice)});
}

// Shows progress in the terminal's last line, or else in a new line every few seconds.
class MirrorStatusLine {
 public:
  explicit MirrorStatusLine(const GlobalOptions& global) : global_(global) {}
  ~MirrorStatusLine() { Clear(); }

  void Clear() const {
    if (redraws_) ShowStatusLine("");
  }

  void Show(const std::string& text) {
    if (redraws_) return ShowStatusLine(EscapeText(text));
    if (MirrorClock::now() < next_note_) return;
    next_note_ = MirrorClock::now() + std::chrono::seconds(5);
    Note(global_, text);
  }

 private:
  const GlobalOptions& global_;
  const bool redraws_ = !global_.quiet && CanRedraw(STDERR_FILENO);
  MirrorClock::time_point next_note_ = MirrorClock::now() + std::chrono::seconds(1);
};

class MirrorCommand {
 public:
  MirrorCommand(Client client, const GlobalOptions& global, const MirrorOptions& options)
      : client_(std::move(client)), global_(global), options_(options) {}

  CommandEnd Check() {
    v1::CheckMirrorRequest request;
    *request.mutable_spec() = Spec();
    const auto reply = Call<v1::CheckMirrorReply>("CheckMirror", request);
    if (!reply.ok()) return reply.status();
    if (Status written = Print(*reply, RenderMirrorCheck(*reply)); !written.ok()) return written;
    if (!reply->problems().empty() && reply->problems(0).blocking())
      return MirrorFailure("the mirror cannot be created",
                           "Remove the errors; see docs/guides/mirroring.md.");
    Note(global_, HasMirrorProblem(reply->problems(), "source_hides")
                      ? "the mirror can be created, but its copy may be incomplete"
                      : "nothing blocks the mirror");
    return {};
  }

  CommandEnd Create() {
    v1::CreateMirrorRequest request;
    *request.mutable_spec() = Spec();
    const auto reply = Call<v1::CheckMirrorReply>("CreateMirror", request, /*repeatable=*/false);
    if (!reply.ok()) return reply.status();
    if (Status written = Print(*reply, RenderMirrorCheck(*reply)); !written.ok()) return written;
    Note(global_, StrCat("created mirror ", options_.name));
    return options_.wait ? AwaitFirstCopy() : Status();
  }

  CommandEnd List() {
    const auto reply = Call<v1::ListMirrorsReply>("ListMirrors", v1::ListMirrorsRequest());
    if (!reply.ok()) return reply.status();
    if (global_.output == OutputFormat::kTable) return WriteOut(RenderMirrorList(*reply));
    std::vector<Json> mirrors;
    for (const v1::Mirror& mirror : reply->mirrors()) mirrors.push_back(MirrorJson(mirror));
    return WriteOut(DumpJson(mirrors, global_.output));
  }

  CommandEnd Describe() {
    if (options_.wait)
      if (Status copied = AwaitFirstCopy(); !copied.ok()) return copied;
    const Result<v1::Mirror> mirror = Fetch();
    if (!mirror.ok()) return mirror.status();
    return Print(*mirror, RenderMirror(*mirror, options_.partitions));
  }

  CommandEnd Verify() {
    const Result<v1::Mirror> mirror = AwaitPartitions();
    if (!mirror.ok()) return mirror.status();
    Verified total;
    // Equal records must not pass for a complete copy.
    for (const v1::MirrorProblem& problem : mirror->problems())
      if (problem.blocking() && !problem.topic().empty() && problem.code() != "source_unavailable")
        total.differences.push_back(StrCat(problem.topic(), ": ", problem.message()));
    for (const v1::MirrorPartition& partition : mirror->partitions())
      if (Status status = VerifyPartition(partition, mirror->copied_records(), &total);
          !status.ok())
        return InContext(StrCat(partition.topic(), "/", partition.partition()), status);
    std::string text =
        StrCat(total.records, " records of ", mirror->partitions_size(), " partitions are equal\n");
    if (total.compacted > 0)
      text += StrCat(total.compacted,
                     " records were compacted on one side only, so the latest value of each key "
                     "was compared\n");
    if (mirror->lag_records() > 0)
      text += StrCat(mirror->lag_records(), " offsets were not yet copied\n");
    text +=
        "not compared: records that the source no longer retains, group offsets, settings and "
        "ACLs\n";
    if (HasMirrorProblem(mirror->problems(), "source_hides"))
      text += "not compared: topics that the source hides from the mirror's user\n";
    for (const std::string& difference : total.differences) text += EscapeText(difference) + "\n";
    const Json json = {{"partitions", mirror->partitions_size()},
                       {"records", total.records},
                       {"compacted", total.compacted},
                       {"lag_records", mirror->lag_records()},
                       {"differences", total.differences}};
    if (Status written = Print(json, text); !written.ok() || total.differences.empty())
      return written;
    return MirrorFailure(
        StrCat(total.differences.size(), " differences from the source were found"),
        "docs/guides/mirroring.md says what to do about each problem.");
  }

  CommandEnd Pause() { return Change("PauseMirror", v1::PauseMirrorRequest(), "paused"); }

  CommandEnd Resume() {
    v1::ResumeMirrorRequest request;
    request.set_accept_loss(options_.accept_loss);
    return Change("ResumeMirror", request, "resumed");
  }

  CommandEnd Promote() {
    v1::PromoteMirrorRequest request;
    request.set_name(options_.name);
    request.set_topics(options_.topics);
    request.set_force(options_.force);
    request.set_allow_hidden(options_.allow_hidden);
    request.set_offset_gap(options_.offset_gap);
    if (options_.offset_gap != 0) request.add_required_features("promotion_gap");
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
    for (const std::string& reason : reply->waiting_for())
      text += StrCat("waiting: ", EscapeText(reason), "\n");
    if (Status written = Print(*reply, text); !written.ok()) return written;
    if (reply->waiting_for().empty()) {
      Note(global_,
           "not checked: whether an idle producer will write to the source again; "
           "'varve mirror describe' reports such records");
      return {};
    }
    return MirrorFailure(
        "the topics are not promoted yet: " + reply->waiting_for(0),
        "Remove the cause and run the command again. If the source is lost, add --force.");
  }

  CommandEnd Delete() {
    v1::DeleteMirrorRequest request;
    request.set_keep_topics(options_.keep_topics);
    // The warnings go with the mirror, so they are shown once more.
    const Result<v1::Mirror> mirror = Fetch();
    const Status status = Change("DeleteMirror", request, "deleted");
    if (!status.ok() || !mirror.ok()) return status;
    if (options_.keep_topics) Note(global_, "not checked: whether the source has later records");
    for (const v1::MirrorProblem& problem : mirror->problems())
      if (problem.code() == "source_written" || problem.code() == "not_checked" ||
          problem.code() == "source_hides")
        Note(global_, StrCat(problem.code(), ": ", problem.topic(),
                             problem.topic().empty() ? "" : ": ", problem.message()));
    return status;
  }

 private:
  struct Verified {
    int64_t records = 0;
    int64_t compacted = 0;
    int64_t offsets = 0;
    std::vector<std::string> differences;
  };

  template <class Reply>
  Result<Reply> Call(const std::string& method, const google::protobuf::Message& request,
                     bool repeatable = true) const {
    const Result<std::string> bytes = PerformCalls(client_, {"varve.v1.MirrorService/" + method,
                                                             {request.SerializeAsString()},
                                                             repeatable})
                                          .front();
    if (!bytes.ok()) return bytes.status();
    Reply reply;
    if (!reply.ParseFromString(*bytes))
      return MirrorFailure("the broker's reply does not parse",
                           "Use a varve of the broker's version.");
    return reply;
  }

  template <class Request>
  Status Change(const std::string& method, Request request, std::string_view done) const {
    request.set_name(options_.name);
    const auto reply = Call<v1::ChangeMirrorReply>(method, request);
    if (reply.ok()) Note(global_, StrCat(done, " mirror ", options_.name));
    return reply.status();
  }

  Status Print(const Json& json, const std::string& text) const {
    progress_.Clear();
    if (global_.output == OutputFormat::kTable) return WriteOut(text);
    return WriteOut(DumpJson(json, global_.output == OutputFormat::kJson ? 2 : -1));
  }
  Status Print(const google::protobuf::Message& message, const std::string& text) const {
    return Print(MirrorJson(message), text);
  }

  [[nodiscard]] v1::MirrorSpec Spec() const {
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

  Result<v1::Mirror> Fetch() const {
    v1::DescribeMirrorRequest request;
    request.set_name(options_.name);
    return Call<v1::Mirror>("DescribeMirror", request);
  }

  // Ends when every partition has reached the end that the source had at the first look, or has no
  // lag because an open transaction holds it back.
  Status AwaitFirstCopy() const {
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
            goals.try_emplace({one.topic(), one.partition()}, one.source_end_offset())
                .first->second;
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
      line.Show(StrCat(state, ": ", MirrorProgress(*mirror), " copied, ",
                       HumanCount(static_cast<double>(mirror->lag_records())), " offsets to go"));
    }
  }

  // A partition whose leader does not answer must not pass as verified.
  Result<v1::Mirror> AwaitPartitions() const {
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

  Status VerifyPartition(const v1::MirrorPartition& partition, int64_t all_offsets,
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
      if (reply.status().reason() == "MIRROR_REFUSED") {
        total->differences.push_back(
            StrCat(partition.topic(), "/", partition.partition(), ": ", reply.status().message()));
        return {};
      }
      if (!reply.ok()) {
        const bool passes = reply.status().retryable() ||
                            reply.status().reason() == "SOURCE_FAILED" ||
                            reply.status().reason() == "OFFSET_OUT_OF_RANGE";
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

  const Client client_;
  const GlobalOptions& global_;
  const MirrorOptions& options_;
  MirrorStatusLine progress_{global_};
};

// An unset shell variable must not select everything, and protobuf takes only UTF-8.
std::string CheckMirrorText(const std::string& text) {
  return text.empty() || !IsUtf8(text) ? "it must be UTF-8 text, and not empty" : "";
}

class MirrorCommands {
 public:
  MirrorCommands(CLI::App& group, CommandContext& context) : group_(group), context_(context) {}

  CLI::App& Add(const std::string& name, const std::string& description,
                std::initializer_list<const char*> examples, CommandEnd (MirrorCommand::*action)(),
                bool prints = true) {
    CLI::App& command = *AddCommand(group_, name, description, examples);
    if (name != "check" && name != "list")
      command.add_option("NAME", options_->name, "The mirror")->required()->check(CheckMirrorText);
    prints ? AddCommonOptions(command, context_.options, {"table", "json", "jsonl"})
           : AddCommonOptions(command, context_.options, {});
    command.callback([&context = context_, options = options_, action] {
      context.action = [&context, options, action] {
        return Run(context.options, *options, action);
      };
    });
    return command;
  }

  void AddSpecOptions(CLI::App& command) {
    command.add_option("--from", options_->servers, "Kafka listeners of the source, with commas")
        ->type_name("HOST:PORT")
        ->delimiter(',')
        ->allow_extra_args(false)
        ->required()
        ->check(CheckMirrorText);
    AddPattern(command, "--topics", options_->topics, "The topics to copy")->required();
    AddPattern(command, "--exclude", options_->exclude, "Topics to leave out");
    AddPattern(command, "--groups", options_->groups,
               "The groups whose offsets are copied; the default is all");
    command
        .add_option("--credentials", options_->credentials,
                    "Log in with NAME.properties in the brokers' mirror.credentials_dir")
        ->type_name("NAME")
        ->check(CheckMirrorText);
    command.add_flag("--no-acls", options_->no_acls, "Do not copy ACLs");
    command.add_option("--replicas", options_->replicas,
                       "Replicas of each topic; the default is this cluster's");
  }

  static CLI::Option* AddPattern(CLI::App& command, const std::string& name, std::string& target,
                                 const std::string& description) {
    return command.add_option(name, target, description)
        ->type_name("REGEX")
        ->check(CheckMirrorText);
  }

  MirrorOptions& options() { return *options_; }

 private:
  static CommandEnd Run(GlobalOptions global, const MirrorOptions& options,
                        CommandEnd (MirrorCommand::*action)()) {
    // An unreachable cluster is reported within the usual time.
    Result<Client> client = Connect(global);
    if (!client.ok()) return client.status();
    const Result<std::string> probe =
        PerformCalls(*client, {"varve.v1.ClusterService/GetFeatures", {""}, true}).front();
    if (!probe.ok()) return probe.status();
    if (!global.timeout_given) global.timeout = kMirrorCallTimeout;
    client = Connect(global);
    if (!client.ok()) return client.status();
    MirrorCommand command(*std::move(client), global, options);
    return (command.*action)();
  }

  CLI::App& group_;
  CommandContext& context_;
  const std::shared_ptr<MirrorOptions> options_ = std::make_shared<MirrorOptions>();
};

void AddMirrorChanges(MirrorCommands& commands) {
  MirrorOptions& options = commands.options();
  commands.Add("pause", "Stop all contact with the source",
               {"varve mirror pause old", "varve mirror pause standby --server standby1:9640"},
               &MirrorCommand::Pause, false);
  commands
      .Add("resume", "Continue a paused mirror, and its stopped partitions",
           {"varve mirror resume old", "varve mirror resume old --accept-loss"},
           &MirrorCommand::Resume, false)
      .add_flag("--accept-loss", options.accept_loss,
                "Continue behind records that the source deleted before they were copied");
  CLI::App& promote = commands.Add(
      "promote", "Wait until the copy is complete, and make the topics writable",
      {"varve mirror promote old --topics 'orders.*'", "varve mirror promote standby --force"},
      &MirrorCommand::Promote);
  MirrorCommands::AddPattern(promote, "--topics", options.topics, "Promote only these topics");
  promote.add_flag("--force", options.force,
                   "Do not contact the source; records that are not yet copied are lost");
  promote.add_flag("--allow-hidden", options.allow_hidden,
                   "Leave behind the topics and groups that the source may hide from the mirror");
  AddOffsetGap(promote, options.offset_gap);
  AddDuration(promote, "--wait", options.promote_wait,
              "How long to wait for the source to stand still");
  commands
      .Add("delete", "Delete a mirror; its topics stay",
           {"varve mirror delete old", "varve mirror delete trial --keep-topics"},
           &MirrorCommand::Delete, false)
      .add_flag("--keep-topics", options.keep_topics,
                "Also if topics are not promoted: they become writable as they are");
}

}  // namespace

void AddMirrorCommands(CLI::App& root, CommandContext& context) {
  CLI::App* group = root.add_subcommand(
      "mirror", "Copy topics from a Kafka or varve cluster, with their offsets");
  group->require_subcommand(1);
  MirrorCommands commands(*group, context);
  MirrorOptions& options = commands.options();
  commands.AddSpecOptions(commands.Add(
      "check", "List what a mirror would copy, and every obstacle",
      {"varve mirror check --from kafka1:9092 --topics '.*'",
       "varve mirror check --from kafka1:9093 --topics 'orders.*' --credentials kafka"},
      &MirrorCommand::Check));
  CLI::App& create = commands.Add(
      "create", "Begin to copy topics, group offsets, settings and ACLs",
      {"varve mirror create old --from kafka1:9092 --topics '.*' --wait",
       "varve mirror create standby --from a:9092,b:9092 --topics '.*' --exclude 'tmp-.*'"},
      &MirrorCommand::Create);
  commands.AddSpecOptions(create);
  AddSize(create, "--max-rate", options.max_rate,
          "Bytes that each broker fetches per second; 0: no limit");
  create.add_flag("--wait", options.wait, "Show the progress until the copy has caught up");
  commands.Add("list", "List the mirrors with their state and lag",
               {"varve mirror list", "varve mirror list -o json"}, &MirrorCommand::List);
  CLI::App& describe =
      commands.Add("describe", "Show a mirror's topics, lag and problems",
                   {"varve mirror describe old --partitions", "varve mirror describe old --wait"},
                   &MirrorCommand::Describe);
  describe.add_flag("--partitions", options.partitions, "Show each partition");
  describe.add_flag("--wait", options.wait, "First show the progress until the copy has caught up");
  commands.Add("verify", "Compare the copied records with the source's",
               {"varve mirror verify old", "varve mirror verify old -o json"},
               &MirrorCommand::Verify);
  AddMirrorChanges(commands);
}

}  // namespace varve::cli
