#include "client/cli/queues/policy_preview.h"

#include <utility>
#include <vector>

#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// More lines before a question would push the largest losses off the screen.
constexpr size_t kMaxLossLines = 20;

std::string PolicyEffectLine(const PolicyEffect& effect) {
  return StrCat("queue ", QuoteText(effect.queue), ": ", EscapeText(effect.description));
}

Json PolicyEffectJson(const PolicyEffect& effect) {
  return Json::object({{"queue", effect.queue},
                       {"policy", effect.policy},
                       {"operator_policy", effect.operator_policy},
                       {"dropped", effect.dropped},
                       {"dead_lettered", effect.dead_lettered},
                       {"at_risk", effect.at_risk},
                       {"estimated", effect.estimated},
                       {"description", effect.description}});
}

std::string RenderPolicyPreview(const PolicyPreview& preview, OutputFormat format) {
  if (format != OutputFormat::kTable)
    return DumpObject(Json::object({{"dry_run", true},
                                    {"loses", preview.loses},
                                    {"affected_queues", preview.affected_queues},
                                    {"dropped", preview.dropped},
                                    {"at_risk", preview.at_risk},
                                    {"queues", EachAsJson(preview.queues, PolicyEffectJson)},
                                    {"unlisted_losses", preview.unlisted_losses},
                                    {"notes", preview.notes}}),
                      format);
  std::string text;
  for (const PolicyEffect& effect : preview.queues) text += PolicyEffectLine(effect) + "\n";
  for (const std::string& loss : preview.unlisted_losses) text += EscapeText(loss) + "\n";
  return text;
}

// The queues that lose messages come first, and then those that only dead-letter some.
std::vector<std::string> PolicyLossLines(const PolicyPreview& preview) {
  std::vector<std::string> lines;
  for (const PolicyEffect& effect : preview.queues)
    if (effect.dropped + effect.at_risk + effect.dead_lettered > 0)
      lines.push_back(PolicyEffectLine(effect));
  if (lines.size() > kMaxLossLines) {
    const size_t more = lines.size() - kMaxLossLines;
    lines.resize(kMaxLossLines);
    lines.push_back(StrCat("and ", CountText(more, "further queue"), ", which --dry-run lists"));
  }
  for (const std::string& loss : preview.unlisted_losses) lines.push_back(EscapeText(loss));
  return lines;
}

std::string PolicyConsequence(const PolicyPreview& preview) {
  if (preview.dropped > 0) return "the change drops " + CountText(preview.dropped, "message");
  return "the change may drop " +
         (preview.at_risk > 0 ? CountText(preview.at_risk, "message") : "messages");
}

}  // namespace

Status ReviewPolicyChange(const GlobalOptions& global, const PolicyReview& review,
                          const std::string& change, Result<PolicyPreview> preview) {
  if (HasReason(preview.status(), Reason::UNSUPPORTED_FEATURE))
    preview = PolicyPreview{
        .loses = true,
        .unlisted_losses = {
            "the broker is too old to preview policies, so queues may lose messages"}};
  if (!preview.ok()) return preview.status();
  for (const std::string& note : preview->notes) Note(global, EscapeText(note));
  if (review.dry_run) return WriteOut(RenderPolicyPreview(*preview, global.output));
  const bool asks = preview->loses && !review.yes;
  for (const std::string& line : PolicyLossLines(*preview))
    asks ? WriteErrLine(line) : Note(global, line);
  return asks ? ConfirmDeletion(change + "?", PolicyConsequence(*preview)) : Status();
}

}  // namespace varve::cli
