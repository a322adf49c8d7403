#include "client/cli/mirror/mirror_output.h"

#include <unistd.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "common/base/strings.h"
#include "common/base/table.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

using google::protobuf::FieldDescriptor;

// mirror.proto has no other types, and its only repeated fields are messages and strings.
Json MirrorFieldJson(const google::protobuf::Message& message, const FieldDescriptor* field) {
  const google::protobuf::Reflection& fields = *message.GetReflection();
  if (field->is_repeated()) {
    Json items = Json::array();
    for (int i = 0; i < fields.FieldSize(message, field); ++i)
      items.push_back(field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE
                          ? MirrorJson(fields.GetRepeatedMessage(message, field, i))
                          : Json(fields.GetRepeatedString(message, field, i)));
    return items;
  }
  if (field->has_presence() && !fields.HasField(message, field)) return nullptr;
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return MirrorJson(fields.GetMessage(message, field));
    case FieldDescriptor::CPPTYPE_BOOL:
      return fields.GetBool(message, field);
    case FieldDescriptor::CPPTYPE_UINT32:
      return fields.GetUInt32(message, field);
    case FieldDescriptor::CPPTYPE_UINT64:
      return fields.GetUInt64(message, field);
    case FieldDescriptor::CPPTYPE_INT64:
      return fields.GetInt64(message, field);
    default:
      return fields.GetString(message, field);
  }
}

std::string MirrorCountText(int64_t count) { return count < 0 ? "?" : StrCat(count); }

std::string MirrorLagText(int64_t lag_ms, bool known) {
  if (lag_ms == 0) return known ? "0" : "?";
  return HumanDuration(static_cast<double>(lag_ms) * 1e6);
}

std::string MirrorSourceText(const v1::Mirror& mirror) {
  return absl::StrJoin(mirror.spec().servers(), ",");
}

std::string RenderMirrorTopics(const v1::Mirror& mirror) {
  std::map<std::string, v1::Mirror> sums;
  for (const v1::MirrorPartition& one : mirror.partitions()) {
    v1::Mirror& sum = sums[one.topic()];
    sum.set_lag_records(sum.lag_records() +
                        std::max<int64_t>(one.source_end_offset() - one.end_offset(), 0));
    sum.set_copied_records(sum.copied_records() + one.end_offset() - one.start_offset());
    sum.set_lag_ms(std::max(sum.lag_ms(), one.lag_ms()));
    if (one.checked()) sum.set_partition_count(sum.partition_count() + 1);
  }
  Table table({{"TOPIC"},
               {"PARTITIONS", Align::kRight},
               {"COPIED", Align::kRight},
               {"BEHIND", Align::kRight},
               {"LAG", Align::kRight}});
  for (const v1::MirrorTopic& topic : mirror.topics()) {
    const v1::Mirror& sum = sums[topic.name()];
    const bool known = sum.partition_count() >= topic.partitions();
    if (topic.promoted()) {
      table.AddRow({topic.name(), StrCat(topic.partitions()), "promoted", "-", "-"});
    } else {
      table.AddRow({topic.name(), StrCat(topic.partitions()), StrCat(sum.copied_records()),
                    known ? StrCat(sum.lag_records()) : "?", MirrorLagText(sum.lag_ms(), known)});
    }
  }
  return table.Render(UseColour(STDOUT_FILENO));
}

std::string RenderMirrorPartitions(const v1::Mirror& mirror) {
  Table table({{"PARTITION"},
               {"NODE", Align::kRight},
               {"START", Align::kRight},
               {"END", Align::kRight},
               {"SOURCE END", Align::kRight},
               {"LAG", Align::kRight}});
  for (const v1::MirrorPartition& one : mirror.partitions())
    table.AddRow({StrCat(one.topic(), "/", one.partition()), StrCat(one.node()),
                  StrCat(one.start_offset()), StrCat(one.end_offset()),
                  one.checked() ? StrCat(one.source_end_offset()) : "?",
                  MirrorLagText(one.lag_ms(), one.checked())});
  return table.Render(UseColour(STDOUT_FILENO));
}

}  // namespace

Json MirrorJson(const google::protobuf::Message& message) {
  Json out = Json::object();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = message.GetDescriptor()->field(i);
    out[std::string(field->name())] = MirrorFieldJson(message, field);
  }
  return out;
}

std::string MirrorProgress(const v1::Mirror& mirror) {
  if (mirror.state() != "copying" && mirror.state() != "following") return "-";
  const auto copied = static_cast<double>(mirror.copied_records());
  const double all = copied + static_cast<double>(mirror.lag_records());
  return StrCat(all == 0 ? 100 : static_cast<int>(100 * copied / all), "%");
}

bool HasMirrorProblem(const MirrorProblems& problems, std::string_view code) {
  return std::any_of(problems.begin(), problems.end(),
                     [code](const v1::MirrorProblem& problem) { return problem.code() == code; });
}

std::string MirrorProblemText(const v1::MirrorProblem& problem, std::string_view more) {
  if (problem.topic().empty()) return problem.message();
  return StrCat(problem.topic(), problem.has_partition() ? StrCat("/", problem.partition()) : "",
                more, ": ", problem.message());
}

std::string RenderMirrorProblems(const MirrorProblems& problems) {
  std::map<std::pair<std::string, std::string>, size_t> counts;
  for (const v1::MirrorProblem& problem : problems) ++counts[{problem.code(), problem.message()}];
  std::string text;
  for (const v1::MirrorProblem& problem : problems) {
    const size_t count = std::exchange(counts[{problem.code(), problem.message()}], 0);
    if (count == 0) continue;
    const char* grade = problem.blocking() ? "error" : "warning";
    const std::string more = count > 1 ? StrCat(" and ", count - 1, " more") : "";
    text += EscapeText(StrCat(grade, " ", problem.code(), ": ", MirrorProblemText(problem, more))) +
            "\n";
  }
  return text;
}

std::string RenderMirrorCheck(const v1::CheckMirrorReply& check) {
  uint64_t partitions = 0;
  for (const v1::MirrorTopic& topic : check.topics()) partitions += topic.partitions();
  // The numbers leave out what could not be read.
  const auto count = [&](uint32_t number, std::string_view code) {
    return number == 0 && HasMirrorProblem(check.problems(), code) ? "?" : StrCat(number);
  };
  std::string text = StrCat(
      "Source cluster: ", EscapeText(check.source_cluster_id()),
      "\nTopics:         ", check.topics_size(),
      HasMirrorProblem(check.problems(), "source_hides") ? " that the source shows" : "",
      "\nPartitions:     ", partitions, "\nOffsets:        ", MirrorCountText(check.records()),
      "\nGroups:         ", count(check.groups(), "offsets_not_copied"),
      "\nACLs:           ", count(check.acls(), "acl_refused"), "\n");
  // Every obstacle is listed, also if several topics share one.
  for (const v1::MirrorProblem& problem : check.problems()) {
    MirrorProblems one;
    *one.Add() = problem;
    text += RenderMirrorProblems(one);
  }
  return text;
}

std::string RenderMirrorList(const v1::ListMirrorsReply& list) {
  Table table({{"MIRROR"},
               {"STATE"},
               {"SOURCE"},
               {"TOPICS", Align::kRight},
               {"COPIED", Align::kRight},
               {"BEHIND", Align::kRight},
               {"LAG", Align::kRight},
               {"PROBLEMS", Align::kRight}});
  for (const v1::Mirror& mirror : list.mirrors())
    table.AddRow({mirror.spec().name(), mirror.state(), MirrorSourceText(mirror),
                  StrCat(mirror.topic_count()), MirrorProgress(mirror),
                  MirrorCountText(mirror.lag_records()),
                  MirrorLagText(mirror.lag_ms(), mirror.lag_records() >= 0),
                  StrCat(mirror.problems_size())});
  return table.Render(UseColour(STDOUT_FILENO));
}

std::string RenderMirror(const v1::Mirror& mirror, bool with_partitions) {
  const v1::MirrorSpec& spec = mirror.spec();
  std::string text =
      StrCat("Mirror:  ", spec.name(), "\nState:   ", mirror.state(),
             "\nSource:  ", EscapeText(MirrorSourceText(mirror)), " (cluster ",
             EscapeText(mirror.source_cluster_id()), ")\nTopics:  ", EscapeText(spec.topics()));
  if (!spec.exclude_topics().empty()) text += ", except " + EscapeText(spec.exclude_topics());
  text += StrCat("\nCopied:  ", MirrorProgress(mirror),
                 "\nLag:     ", MirrorCountText(mirror.lag_records()), " offsets, ",
                 MirrorLagText(mirror.lag_ms(), mirror.lag_records() >= 0), "\n\n");
  text += with_partitions ? RenderMirrorPartitions(mirror) : RenderMirrorTopics(mirror);
  if (!mirror.problems().empty()) text += "\n" + RenderMirrorProblems(mirror.problems());
  return text;
}

}  // namespace varve::cli
