#include "client/cli/core/consent.h"

#include <unistd.h>

#include "client/cli/core/terminal.h"

namespace varve::cli {

Status ConfirmNamedLoss(bool yes, const std::string& question,
                        const std::function<Result<std::string>()>& describe_loss) {
  if (yes || !IsTerminal(STDIN_FILENO) || !IsTerminal(STDERR_FILENO)) return Status();
  const Result<std::string> loss = describe_loss();
  if (loss.ok()) {
    if (loss->empty()) return Status();
    WriteErr(*loss);
  } else {
    if (loss.status().retryable()) return loss.status();
    // Nothing can be lost of what does not exist, and the change itself reports that.
    if (ExitCodeOf(loss.status()) == kExitNotFound) return Status();
    WriteErrLine("warning: the loss is not known: " + std::string(loss.status().message()));
  }
  return AskForYes(question);
}

Status ChangedAfterPreview(const std::string& what) {
  return LocalError("nothing was changed, because " + what + " after the preview", 0,
                    "Run the command again to see what it would do now.");
}

}  // namespace varve::cli
