// How a command that deletes something says what would go, and asks.
#ifndef VARVE_CLIENT_CLI_CORE_CONSENT_H_
#define VARVE_CLIENT_CLI_CORE_CONSENT_H_

#include <functional>
#include <string>

#include "client/cli/core/command.h"

namespace varve::cli {

// Unless `options` has `yes` or `dry_run`, this calls `run(global, options)` as a dry run, which
// must note what would be lost, and then asks as ConfirmDeletion does.
template <class Options, class Run>
Status PreviewAndConfirm(GlobalOptions global, Options options, Run run,
                         const std::string& question, const std::string& consequence) {
  if (options.yes || options.dry_run) return Status();
  options.dry_run = true;
  global.quiet = false;
  global.output = OutputFormat::kTable;
  const CommandEnd previewed = run(global, options);
  if (!previewed.error.ok()) Note(global, "warning: " + std::string(previewed.error.message()));
  return ConfirmDeletion(question, consequence);
}

// For a command whose arguments name what it gives up, such as one ACL, or that has --accept-loss.
// A script has answered by those arguments. If standard input and standard error are a terminal,
// this writes the lines of `describe_loss` and asks, unless `yes` is set or there are no such
// lines.
Status ConfirmNamedLoss(bool yes, const std::string& question,
                        const std::function<Result<std::string>()>& describe_loss);
// The help of --yes for such a command.
inline constexpr const char* kYesToNamedLoss = "Do not ask on a terminal";

// The refusal of a command whose subject is no longer what the user has agreed to lose.
Status ChangedAfterPreview(const std::string& what);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_CONSENT_H_
