#include "client/cli/mirror/mirror_preview.h"

#include <re2/re2.h>

#include <algorithm>
#include <map>
#include <string>

#include "client/cli/core/quantity.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct UncopiedRecords {
  uint64_t records = 0;
  uint32_t unknown_partitions = 0;
};
using UncopiedByTopic = std::map<std::string, UncopiedRecords>;

// Of the topics that are not promoted.
UncopiedByTopic CountUncopied(const v1::Mirror& mirror) {
  UncopiedByTopic topics;
  for (const v1::MirrorTopic& topic : mirror.topics())
    if (!topic.promoted()) topics[topic.name()].unknown_partitions = topic.partitions();
  for (const v1::MirrorPartition& partition : mirror.partitions()) {
    const auto topic = topics.find(partition.topic());
    if (topic == topics.end() || partition.source_end_offset() < 0) continue;
    --topic->second.unknown_partitions;
    topic->second.records += static_cast<uint64_t>(
        std::max<int64_t>(0, partition.source_end_offset() - partition.end_offset()));
  }
  return topics;
}

// Of the topics that the patterns choose, or else of those that they leave out.
Result<UncopiedByTopic> CountUncopiedByPatterns(const v1::Mirror& mirror,
                                                const std::string& include,
                                                const std::string& exclude, bool chosen) {
  const RE2 wanted(include.empty() ? ".*" : include, RE2::Quiet);
  const RE2 excluded(exclude, RE2::Quiet);
  for (const RE2* pattern : {&wanted, &excluded})
    if (!pattern->ok())
      return UsageError(QuoteText(pattern->pattern()) + " is no regular expression",
                        "Write one such as 'orders.*'.");
  UncopiedByTopic topics = CountUncopied(mirror);
  std::erase_if(topics, [&](const auto& topic) {
    return chosen !=
           (RE2::FullMatch(topic.first, wanted) && !RE2::FullMatch(topic.first, excluded));
  });
  return topics;
}

Result<UncopiedByTopic> CountUncopiedOfPromotion(const MirrorOptions& options,
                                                 const v1::Mirror& mirror) {
  return CountUncopiedByPatterns(mirror, options.topics, options.exclude, /*chosen=*/true);
}

Result<UncopiedByTopic> CountUncopiedOfAlteration(const MirrorOptions& options,
                                                  const v1::Mirror& mirror) {
  const auto changes = [&](const char* field) {
    return std::ranges::find(options.changed, field) != options.changed.end();
  };
  return CountUncopiedByPatterns(
      mirror, changes("topics") ? options.topics : mirror.spec().topics(),
      changes("exclude_topics") ? options.exclude : mirror.spec().exclude_topics(),
      /*chosen=*/false);
}

constexpr const char* kOnlyIfComplete =
    "the change is refused unless the source answers and the copies of these topics catch up";

MirrorProblems MissedRecords(const v1::Mirror& mirror) {
  MirrorProblems losses;
  for (const v1::MirrorProblem& problem : mirror.problems())
    if (problem.code() == "records_missed" || problem.code() == "tombstones_missed")
      *losses.Add() = problem;
  return losses;
}

// `abandons`: the change does not wait for the records that are not yet copied.
std::string UncopiedText(const UncopiedByTopic& topics, bool abandons) {
  std::string text;
  for (const auto& [name, missing] : topics) {
    text += StrCat(name, " would become writable ", abandons ? "without " : "after copying ",
                   CountText(missing.records, "record"), " of the source");
    if (missing.unknown_partitions > 0)
      text += ", and an unknown number in " + CountText(missing.unknown_partitions, "partition");
    text += "\n";
  }
  return text;
}

// The source may have got more since, so a count of 0 is no reason to leave the question out.
std::string AbandonedText(const UncopiedByTopic& topics) {
  if (topics.empty()) return "";
  return UncopiedText(topics, /*abandons=*/true) +
         "the counts are those of the last contact with the source\n";
}

Status PrintUncopied(const GlobalOptions& global, const v1::Mirror& mirror,
                     const UncopiedByTopic& topics, bool abandons) {
  MirrorProblems differences;
  for (const v1::MirrorProblem& problem : mirror.problems())
    if (problem.difference()) *differences.Add() = problem;
  const std::string text = RenderMirrorProblems(differences) + UncopiedText(topics, abandons);
  Json rows = Json::array();
  for (const auto& [name, missing] : topics)
    rows.push_back({{"name", name},
                    {"records_not_copied", missing.records},
                    {"unknown_partitions", missing.unknown_partitions}});
  const Json json = {
      {"dry_run", true}, {"topics", rows}, {"differences", EachAsJson(differences, MirrorJson)}};
  const Status written =
      WriteOut(global.output == OutputFormat::kTable ? text : DumpObject(json, global.output));
  Note(global, "nothing was changed; the counts are those of the last contact with the source");
  return written;
}

}  // namespace

Status PreviewPromotion(const GlobalOptions& global, const MirrorOptions& options,
                        const v1::Mirror& mirror) {
  const Result<UncopiedByTopic> topics = CountUncopiedOfPromotion(options, mirror);
  if (!topics.ok()) return topics.status();
  if (topics->empty()) Note(global, "no topic would be promoted");
  return PrintUncopied(global, mirror, *topics, options.force);
}

Status PreviewMirrorDeletion(const GlobalOptions& global, const MirrorOptions& options,
                             const v1::Mirror& mirror) {
  const UncopiedByTopic topics = CountUncopied(mirror);
  if (!topics.empty() && !options.keep_topics)
    return RefusalError("MIRROR_REFUSED",
                        "topic " + QuoteText(topics.begin()->first) + " is not promoted",
                        "The mirror would not be deleted. Promote it first.");
  Note(global, "mirror " + options.name + " would be deleted");
  if (!topics.empty()) Note(global, kOnlyIfComplete);
  return PrintUncopied(global, mirror, topics, /*abandons=*/true);
}

Status PreviewMirrorAlteration(const GlobalOptions& global, const MirrorOptions& options,
                               const v1::Mirror& mirror) {
  const Result<UncopiedByTopic> topics = CountUncopiedOfAlteration(options, mirror);
  if (!topics.ok()) return topics.status();
  if (!topics->empty() && !options.keep_topics)
    return RefusalError("MIRROR_REFUSED",
                        "the patterns leave out topic " + QuoteText(topics->begin()->first) +
                            ", which is not promoted",
                        "The mirror would not be altered. Promote it first.");
  Note(global, topics->empty() ? "no topic would become writable" : kOnlyIfComplete);
  return PrintUncopied(global, mirror, *topics, /*abandons=*/true);
}

Status PreviewResumption(const GlobalOptions& global, const MirrorOptions& options,
                         const v1::Mirror& mirror) {
  const MirrorProblems losses = MissedRecords(mirror);
  const Status written = WriteOut(RenderMirrorProblems(losses));
  Note(global, StrCat("nothing was changed; ", losses.empty() ? "no loss is known"
                                               : options.accept_loss
                                                   ? "these losses would be accepted"
                                                   : "only --accept-loss accepts these losses"));
  return written;
}

Result<std::string> ForcedPromotionLoss(const MirrorOptions& options, const v1::Mirror& mirror) {
  const Result<UncopiedByTopic> topics = CountUncopiedOfPromotion(options, mirror);
  if (!topics.ok()) return topics.status();
  return AbandonedText(*topics);
}

Result<std::string> MirrorDeletionLoss(const MirrorOptions&, const v1::Mirror& mirror) {
  return AbandonedText(CountUncopied(mirror));
}

Result<std::string> MirrorAlterationLoss(const MirrorOptions& options, const v1::Mirror& mirror) {
  const Result<UncopiedByTopic> topics = CountUncopiedOfAlteration(options, mirror);
  if (!topics.ok()) return topics.status();
  return AbandonedText(*topics);
}

Result<std::string> ResumptionLoss(const MirrorOptions&, const v1::Mirror& mirror) {
  return RenderMirrorProblems(MissedRecords(mirror));
}

}  // namespace varve::cli
