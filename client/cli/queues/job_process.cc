#include "client/cli/queues/job_process.h"

#include <linux/memfd.h>
#include <spawn.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <map>
#include <string_view>

#include "absl/strings/ascii.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_output.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr std::string_view kJobVariablePrefix = "VARVE_JOB_";

std::string JobVariableName(std::string name) {
  for (char& letter : name) {
    const auto byte = static_cast<unsigned char>(letter);
    letter = absl::ascii_isalnum(byte) ? absl::ascii_toupper(byte) : '_';
  }
  return std::string(kJobVariablePrefix) + name;
}

// A variable cannot hold a NUL byte, so such text is given as JSON, like all that is not text.
std::string JobVariableValue(const Json& value) {
  if (value.is_string() && value.get_ref<const std::string&>().find('\0') == std::string::npos)
    return value.get<std::string>();
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::vector<std::string> JobEnvironment(const std::string& queue, const QueueDelivery& delivery) {
  Json properties = DeliveryPropertiesJson(delivery);
  properties["queue"] = queue;
  properties["attempt"] = delivery.attempt;
  std::map<std::string, std::string> variables;
  for (const auto& each : properties.items())
    variables.emplace(JobVariableName(each.key()), JobVariableValue(each.value()));
  for (const auto& each : properties["headers"].items())
    variables.emplace(JobVariableName("header_" + each.key()), JobVariableValue(each.value()));
  std::vector<std::string> environment;
  // A worker that a job has started must not pass that job's properties on.
  for (char** entry = environ; *entry != nullptr; ++entry)
    if (!std::string_view(*entry).starts_with(kJobVariablePrefix)) environment.emplace_back(*entry);
  for (const auto& [name, value] : variables) environment.push_back(StrCat(name, "=", value));
  return environment;
}

std::vector<char*> PointersTo(std::vector<std::string>& words) {
  std::vector<char*> pointers;
  pointers.reserve(words.size() + 1);
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  return pointers;
}

// Unlike a pipe, a file in memory takes a body of any size, whether or not the program reads it.
Result<int> OpenJobInput(std::string_view body) {
  const auto fd = static_cast<int>(syscall(SYS_memfd_create, "varve-job", MFD_CLOEXEC));
  if (fd >= 0 && WriteFd(fd, body).ok() && lseek(fd, 0, SEEK_SET) == 0) return fd;
  const Status error = LocalError("cannot hold the message for the command", errno,
                                  "Check the limits on memory and open files.");
  if (fd >= 0) close(fd);
  return error;
}

// Returns 0 or an error number.
int SpawnJob(std::vector<std::string> command, std::vector<std::string> environment, int input,
             pid_t* process) {
  posix_spawn_file_actions_t actions;
  if (const int error = posix_spawn_file_actions_init(&actions); error != 0) return error;
  int error = posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
  if (error == 0)
    error = posix_spawnp(process, command.front().c_str(), &actions, nullptr,
                         PointersTo(command).data(), PointersTo(environment).data());
  posix_spawn_file_actions_destroy(&actions);
  return error;
}

}  // namespace

Result<JobOutcome> RunJobProcess(const std::vector<std::string>& command, const std::string& queue,
                                 const QueueDelivery& delivery) {
  using enum JobOutcome::Kind;
  const Result<int> input = OpenJobInput(delivery.message.body);
  if (!input.ok()) return input.status();
  pid_t process = 0;
  const int error = SpawnJob(command, JobEnvironment(queue, delivery), *input, &process);
  close(*input);
  const std::string name = QuoteText(command.front());
  if (error == E2BIG)
    return JobOutcome{kFailed, "the headers are too large for the environment of " + name};
  if (error != 0)
    return LocalError("cannot run " + name, error,
                      "Give the program and each argument as a word of its own. For a shell "
                      "command, write --exec -- sh -c '...'.");
  int status = 0;
  while (waitpid(process, &status, 0) < 0)
    if (errno != EINTR) return LocalError("cannot wait for " + name, errno, "Run it again.");
  if (WIFSIGNALED(status))
    return JobOutcome{kFailed, StrCat(name, " was ended by signal ", WTERMSIG(status))};
  const int code = WEXITSTATUS(status);
  if (code == 0) return JobOutcome{};
  return JobOutcome{code == kJobRejectCode ? kRejected : kFailed,
                    StrCat(name, " exited with ", code)};
}

}  // namespace varve::cli
