#include "server/object_storage/backup/restore/restore_settings.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "server/cluster/new_history.h"

namespace varve::server {
namespace {

constexpr size_t kMaxRestoreSettingsBytes = size_t{16} << 20;

// An unfinished restore keeps its point. The settings may name that point instead of implying it.
bool AsksForOtherPoint(const PointChoice& choice, const PointName& point,
                       const std::vector<std::string>& given,
                       const std::vector<std::string>& recorded) {
  const auto changed = [&](std::string_view name) {
    const auto line = [name](const std::vector<std::string>& lines) {
      const auto at = std::ranges::find_if(lines, [&](auto& one) { return one.starts_with(name); });
      return at == lines.end() ? "" : *at;
    };
    return !recorded.empty() && line(given) != line(recorded);
  };
  if (!choice.generation.empty() && choice.generation != point.generation) return true;
  if (choice.time != WallTime{} && choice.time < point.time) return true;
  return changed("restore.branch=") || (changed("restore.point=") && choice.time != point.time);
}

}  // namespace

std::vector<std::string> RestoreSettingsOf(const RestoreOptions& options) {
  std::vector<std::string> lines;
  const auto add = [&lines](std::string_view name, bool given, const auto& value) {
    if (given) lines.push_back(StrCat("restore.", name, "=", value));
  };
  const PointChoice& choice = options.choice;
  add("url", true, options.store->url());
  add("point", choice.time != WallTime{}, FormatPointTime(choice.time));
  add("generation", !choice.generation.empty(), choice.generation.ToString());
  add("branch", !choice.branch.empty(), choice.branch);
  add("without_topics", !options.without_topics.empty(),
      absl::StrJoin(options.without_topics, ","));
  const int64_t gap = options.offset_gap.value_or(0);
  add("offset_gap", gap != 0, gap < 0 ? "random" : StrCat(gap));
  add("accept_loss", static_cast<bool>(options.accept_loss), "true");
  add("regrant", options.regrant, "true");
  return lines;
}

absl::Status RestoreLacksOffsetGap() {
  return WithAdvice(MakeError(Reason::CONFIG_FILE_INVALID,
                              "a restore requires restore.offset_gap; a broker that only joins a "
                              "running cluster must not have restore.url"),
                    AskForOffsetGap("--restore.offset_gap="));
}

// Release 0.3.0 recorded no settings, so all that can be done for its directories is to warn.
absl::Status ReconcileRestoreSettings(const RestoreParts& parts, const RestoreOptions& options,
                                      const std::optional<RestoreMarker>& marker) {
  const std::string path = JoinPath(parts.path, "restore-settings");
  const absl::StatusOr<std::string> text =
      ReadWholeFile(parts.files, path, kMaxRestoreSettingsBytes);
  if (!text.ok() && !absl::IsNotFound(text.status())) return text.status();
  const std::vector<std::string> recorded =
      absl::StrSplit(text.value_or(""), '\n', absl::SkipEmpty());
  const std::vector<std::string> given = RestoreSettingsOf(options);
  if (marker && !marker->unfinished) {
    if (!recorded.empty() && recorded != given)
      return WithAdvice(
          MakeError(Reason::CONFIG_FILE_INVALID, "restore requires an empty data directory, and ",
                    parts.path, " holds a cluster that was restored with other settings: ",
                    absl::StrJoin(recorded, " ")),
          kKeepOrRestoreAnew);
    options.warn(std::string(kSettingsLeftOver),
                 MakeError(Reason::CONFIG_FILE_INVALID, parts.path, " holds a cluster already. ",
                           kKeepOrRestoreAnew));
    return absl::OkStatus();
  }
  if (marker && AsksForOtherPoint(options.choice, *marker->unfinished, given, recorded))
    return WithAdvice(
        MakeError(Reason::CONFIG_FILE_INVALID, parts.path, " holds a part of restore point ",
                  FormatPointTime(marker->unfinished->time), ": empty it to restore another one"),
        "To continue with that point, start the broker with its former settings.");
  return ReplaceFile(parts.files, path, absl::StrJoin(given, "\n") + "\n");
}

// Each broker may reach the store by its own URL, and accepts the losses of its own share.
absl::Status CheckSettingsAgainstPlan(const RestoreOptions& options,
                                      const stored::RestorePlan& plan) {
  for (const std::string& line : RestoreSettingsOf(options))
    if (!plan.settings().empty() && std::ranges::count(plan.settings(), line) == 0 &&
        !line.starts_with("restore.url=") && !line.starts_with("restore.accept_loss="))
      return WithAdvice(
          MakeError(Reason::CONFIG_FILE_INVALID, line,
                    " has no effect, because the first broker of bootstrap.nodes chooses what is "
                    "restored, and it has ",
                    absl::StrJoin(plan.settings(), " ")),
          "Give every broker the same restore settings.");
  return absl::OkStatus();
}

}  // namespace varve::server
