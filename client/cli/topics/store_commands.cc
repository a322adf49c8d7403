#include "client/cli/topics/store_commands.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/demo/demo_cluster.h"
#include "common/base/table.h"

namespace varve::cli {
namespace store_commands {
namespace {

using Json = nlohmann::ordered_json;
using Clock = std::chrono::steady_clock;

// Without a terminal, progress is a line at this interval.
constexpr std::chrono::seconds kProgressLineInterval{10};

std::vector<std::string> ArgumentsOf(const std::string& verb, const StoreOptions& store,
                                     int64_t time_ms) {
  std::vector<std::string> arguments = {store.varved.empty() ? demo::FindVarved() : store.varved,
                                        "backup",
                                        verb,
                                        store.url,
                                        store.generation,
                                        std::to_string(time_ms)};
  if (!store.config.empty()) arguments.push_back("--config=" + store.config);
  if (!store.endpoint.empty()) arguments.push_back("--object_store.endpoint=" + store.endpoint);
  if (!store.region.empty()) arguments.push_back("--object_store.region=" + store.region);
  return arguments;
}

// A child process whose output is read line by line. It ends with this object or this process.
class Child {
 public:
  Child() = default;
  Child(const Child&) = delete;
  Child& operator=(const Child&) = delete;
  ~Child() {
    if (output_ >= 0) close(output_);
    if (pid_ <= 0) return;
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }

  Status Start(std::vector<std::string> arguments) {
    std::vector<char*> argv;
    argv.reserve(arguments.size() + 1);
    for (std::string& argument : arguments) argv.push_back(argument.data());
    argv.push_back(nullptr);
    std::array<int, 2> ends{};
    if (access(argv[0], X_OK) != 0 || pipe2(ends.data(), O_CLOEXEC) != 0) return Failed(argv[0]);
    output_ = ends[0];
    pid_ = fork();
    if (pid_ == 0) {
      prctl(PR_SET_PDEATHSIG, SIGKILL);
      dup2(ends[1], STDOUT_FILENO);
      execv(argv[0], argv.data());
      _exit(127);
    }
    Status status = pid_ < 0 ? Failed(argv[0]) : Status();
    close(ends[1]);
    return status;
  }

  // False at the end of the output.
  bool ReadLine(std::string* line) {
    std::array<char, 65536> piece{};
    size_t end = buffer_.find('\n');
    while (end == std::string::npos) {
      const ssize_t got = read(output_, piece.data(), piece.size());
      if (got < 0 && errno == EINTR) continue;
      if (got <= 0) return false;
      const size_t searched = buffer_.size();
      buffer_.append(piece.data(), static_cast<size_t>(got));
      end = buffer_.find('\n', searched);
    }
    *line = buffer_.substr(0, end);
    buffer_.erase(0, end + 1);
    return true;
  }

 private:
  static Status Failed(const char* program) {
    const int error = errno;
    return LocalError("cannot run " + ShellQuote(program), error, "Name it with --varved PROGRAM.");
  }

  pid_t pid_ = -1;
  int output_ = -1;
  std::string buffer_;
};

void ShowProgress(const GlobalOptions& global, const Json& progress, Clock::time_point* next_line) {
  const auto bytes = progress.value<uint64_t>("bytes", 0);
  const auto total = std::max<uint64_t>(progress.value<uint64_t>("total_bytes", 0), 1);
  const std::string line = "read " + HumanSize(bytes) + " of " + HumanSize(total) + " (" +
                           std::to_string(100 * bytes / total) + "%)";
  if (global.quiet) return;
  if (CanRedraw(STDERR_FILENO)) return ShowStatusLine(line);
  if (Clock::now() < *next_line) return;
  *next_line = Clock::now() + kProgressLineInterval;
  Note(global, line);
}

Result<Json> Ask(const GlobalOptions& global, const std::string& verb, const StoreOptions& store,
                 int64_t time_ms) {
  const std::vector<std::string> arguments = ArgumentsOf(verb, store, time_ms);
  if (arguments[0].empty())
    return UsageError(
        "--store requires varved, which is neither next to this program nor on PATH",
        "Install it, or name it with --varved PROGRAM. It is not started as a broker.");
  Child child;
  if (Status status = child.Start(arguments); !status.ok()) return status;
  Clock::time_point next_line;
  Json message;
  for (std::string line; child.ReadLine(&line);) {
    message = Json::parse(line, nullptr, /*allow_exceptions=*/false);
    if (!message.contains("progress")) break;
    ShowProgress(global, message["progress"], &next_line);
  }
  ShowStatusLine("");
  if (message.contains("result")) return Result<Json>(std::move(message["result"]));
  if (!message.contains("error"))
    return LocalError(ShellQuote(arguments[0]) + " ended without an answer", 0,
                      "Use a varved of the same release as this program.");
  const Json& error = message["error"];
  return Status({.reason = error.value("reason", ""),
                 .message = error.value("message", ""),
                 .advice = error.value("advice", ""),
                 .retryable = error.value("retryable", false),
                 .outcome = RequestOutcome::kNotApplied,
                 .details = {}});
}

std::string Text(const Json& object, const char* key) { return object.value(key, ""); }
std::string Count(const Json& object, const char* key) {
  return std::to_string(object.value<uint64_t>(key, 0));
}
std::string Size(const Json& object, const char* key) {
  return HumanSize(object.value<uint64_t>(key, 0));
}
std::string Render(const Table& table) { return table.Render(UseColour(STDOUT_FILENO)); }

std::string ContentsOf(const Json& point) {
  Table topics({{"TOPIC"},
                {"PARTITIONS", Align::kRight},
                {"SIZE", Align::kRight},
                {"REMOTE SEGMENTS", Align::kRight}});
  for (const Json& topic : point["topics"])
    topics.AddRow({Text(topic, "name"), Count(topic, "partitions"), Size(topic, "bytes"),
                   Size(topic, "remote_bytes")});
  Table queues({{"QUEUE"}, {"VHOST"}, {"MESSAGES", Align::kRight}, {"SIZE", Align::kRight}});
  for (const Json& queue : point["queues"])
    queues.AddRow({Text(queue, "name"), Text(queue, "virtual_host"), Count(queue, "messages"),
                   Size(queue, "bytes")});
  return "\n" + Render(topics) + (point["queues"].empty() ? "" : "\n" + Render(queues));
}

CommandEnd PrintPoint(const GlobalOptions& global, const Result<Json>& answer) {
  if (!answer.ok()) return answer.status();
  const Json& point = *answer;
  Table table({{"GENERATION"},
               {"POINT"},
               {"STATE"},
               {"PARTITIONS", Align::kRight},
               {"SIZE", Align::kRight}});
  table.AddRow({Text(point, "generation"), Text(point, "point"), Text(point, "state"),
                Count(point, "partitions"), Size(point, "bytes")});
  const Status written =
      WriteOut(global.output != OutputFormat::kTable
                   ? EscapeJson(point.dump(2)) + "\n"
                   : Render(table) + (point.contains("topics") ? ContentsOf(point) : ""));
  const Json lacking = point.value("stale_partitions", Json::array());
  if (!written.ok() || lacking.empty()) return written;
  for (const Json& line : lacking) WriteErrLine("lacks records: " + line.get<std::string>());
  return {kExitPartial, Status()};
}

CommandEnd PrintListing(const GlobalOptions& global, const Result<Json>& answer) {
  if (!answer.ok()) return answer.status();
  if (global.output != OutputFormat::kTable) return WriteOut(EscapeJson(answer->dump(2)) + "\n");
  Table table({{"GENERATION"}, {"POINT"}, {"STATE"}, {"BRANCHES"}});
  for (const Json& generation : (*answer)["generations"]) {
    for (const Json& point : generation["points"]) {
      std::string branches;
      for (const Json& id : point["branches"])
        branches += (branches.empty() ? "" : ", ") + id.get<std::string>();
      table.AddRow({Text(generation, "generation"), Text(point, "point"), Text(point, "state"),
                    branches.empty() ? "-" : branches});
    }
  }
  Note(global, (*answer)["generations"].empty()
                   ? "the store has no restore point"
                   : "'varve backup verify --store URL --point TIME' checks a point");
  return WriteOut(Render(table));
}

}  // namespace
}  // namespace store_commands

CLI::Option* AddStoreOptions(CLI::App& command, StoreOptions& options) {
  CLI::Option* store = command.add_option(
      "--store", options.url, "Read this object store, s3://BUCKET/PREFIX or file:///DIRECTORY");
  store->check([](const std::string& url) { return url.empty() ? "the URL is empty" : ""; });
  const auto add = [&](const char* name, std::string& target, const char* description) {
    command.add_option(name, target, description)->needs(store);
  };
  add("--generation", options.generation,
      "The backup of this cluster, if --point does not choose it");
  add("--endpoint", options.endpoint, "The S3 server, as in object_store.endpoint");
  add("--region", options.region, "The bucket's region, as in object_store.region");
  add("--broker-config", options.config, "Take the settings object_store.* from this file");
  add("--varved", options.varved, "Path of varved; default: next to this program, or on PATH");
  return store;
}

CommandEnd ListStore(const GlobalOptions& global, const StoreOptions& store) {
  return store_commands::PrintListing(global, store_commands::Ask(global, "list", store, 0));
}

CommandEnd ShowStoredPoint(const GlobalOptions& global, const StoreOptions& store,
                           int64_t time_ms) {
  return store_commands::PrintPoint(global, store_commands::Ask(global, "show", store, time_ms));
}

CommandEnd VerifyStoredPoint(const GlobalOptions& global, const StoreOptions& store,
                             int64_t time_ms) {
  return store_commands::PrintPoint(global, store_commands::Ask(global, "verify", store, time_ms));
}

}  // namespace varve::cli
