// varved: the broker.
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <iostream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "absl/synchronization/mutex.h"
#include "common/base/build_commit.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"
#include "common/env/file_system.h"
#include "server/api/version.h"
#include "server/controller/loss_forecast.h"
#include "server/process/backup_setup.h"
#include "server/process/backup_tool.h"
#include "server/process/command_line.h"
#include "server/process/crash_handler.h"
#include "server/process/grpc_log.h"
#include "server/process/logging.h"
#include "server/process/new_cluster.h"
#include "server/process/peer_guard.h"
#include "server/process/process.h"
#include "server/process/ready_file.h"
#include "server/process/security_setup.h"
#include "server/process/signals.h"
#include "storage/tools/inspect.h"
#include "storage/tools/recover_command.h"

namespace varve::server {
namespace {

// Of a start that damage forbids; the same that inspect and recover end with.
constexpr int kExitDamaged = 10;

std::atomic<BrokerProcess*> running{nullptr};

std::string VersionLine() { return StrCat("varved ", kVersion, " (commit ", BuildCommit(), ")"); }

void FlushBeforeAbort() {
  if (BrokerProcess* process = running.exchange(nullptr)) process->FlushEvents();
  FlushLog();
}

std::map<std::string, std::string> Environment() {
  std::map<std::string, std::string> out;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text(*entry);
    const size_t equals = text.find('=');
    if (text.starts_with("VARVE_") && equals != std::string_view::npos)
      out.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return out;
}

// One line on standard error; the exit code is that of the error table.
int Fail(const absl::Status& status) {
  const ErrorInfo& info = InfoOf(ReasonOf(status));
  const std::string advice = ErrorDetail("advice", status);
  FlushLog(StrCat("varved: error: ", EscapeText(MessageOf(status)), ". ",
                  advice.empty() ? std::string(info.advice) : advice));
  return info.exit_code;
}

// What a start refuses because of damage, and what to do next about it, to the letter.
int FailDamaged(const absl::Status& status, const std::string& directory, bool has_peers) {
  // Damage in the object store has its own advice, because the data directory is sound.
  if (!ErrorDetail("advice", status).empty()) {
    Fail(status);
    return kExitDamaged;
  }
  const bool suspect = ReasonOf(status) == Reason::REPLICA_SUSPECT;
  std::ostringstream line;
  line << "varved: error: " << EscapeText(MessageOf(status)) << ". What is damaged: varved "
       << (suspect ? "recover " : "inspect ") << directory << ". ";
  if (has_peers) {
    line << "Next, while a majority of the brokers is running: mv " << directory << ' ' << directory
         << ".damaged, and start this one again: it joins under a new epoch and gets "
            "everything from them.";
  } else {
    line << "Next: restore the lost files from the disk or from an up-to-date copy"
         << (suspect ? StrCat("; or: varved recover ", directory, " --accept-loss") : "") << '.';
  }
  FlushLog(line.str());
  return kExitDamaged;
}

int RunProcess(Config config, const std::string& ready_file) {
  // Debian's Abseil looks for deadlocks at each lock that gRPC takes: some 3 % of a busy broker.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  const auto stop = [](int signal) {
    BrokerProcess* process = running.load();
    // Before it serves, nothing was acknowledged and recovery begins anew next time.
    if (process == nullptr || !process->RequestStop()) {
      if (process != nullptr) process->AbandonStart();
      ::_exit(128 + signal);
    }
    Log(LogLevel::kInfo, "varved", "asked to stop", {{"signal", signal}});
  };
  WatchSignals(stop, [] {
    if (BrokerProcess* process = running.load()) process->RequestReload();
  });
  StartLogThread();
  const std::string directory = config.Text("data_dir");
  const bool has_peers = !config.Text("peer.address").empty();
  BrokerProcess process(std::move(config), ready_file);
  process.SetCommit(BuildCommit(), WallTime{BuildCommitSeconds() * 1000});
  running.store(&process);
  if (const absl::Status status = process.Run(); !status.ok()) {
    process.FlushEvents();
    const Reason why = ReasonOf(status);
    const bool damaged = why == Reason::DATA_LOSS || why == Reason::REPLICA_SUSPECT;
    ::_exit(damaged ? FailDamaged(status, directory, has_peers) : Fail(status));
  }
  running.store(nullptr);
  return 0;
}

int RunNewCluster(const Config& config) {
  if (config.Text("data_dir").empty()) return Fail(config.Check());
  const absl::StatusOr<std::string> done =
      AllowNewCluster(RealFileSystem(), config.Text("data_dir"));
  if (!done.ok()) return Fail(BrokerProcess::AsOperatorsError(done.status()));
  std::cout << *done << '\n';
  return 0;
}

// The actions that need the settings.
int RunConfigured(const CommandLine& command) {
  const std::map<std::string, std::string> environment = Environment();
  absl::StatusOr<Config> config = LoadConfig(command, environment);
  if (command.action == Action::kBackup) return RunBackupTool(command.arguments, config, std::cout);
  if (!config.ok()) return Fail(config.status());
  ConfigureLogging(config->Text("log.format"), config->Text("log.level"));
  if (command.action == Action::kNewCluster) return RunNewCluster(*config);
  if (command.action == Action::kPrintConfig) {
    std::cout << FormatConfig(*config);
    return 0;
  }
  if (const absl::Status checked = config->Check(); !checked.ok()) return Fail(checked);
  if (command.action != Action::kRun) {
    absl::Status files = BrokerTls::CheckFiles(*config);
    files.Update(CheckSecuritySettings(*config, RealFileSystem()));
    files.Update(PeerGuard::CheckFiles(*config, RealFileSystem()));
    files.Update(CheckBackupSettings(*config));
    return files.ok() ? 0 : Fail(files);
  }
  if (const auto usual = environment.find("VARVE_DEFAULT_DATA_DIR"); usual != environment.end()) {
    const absl::Status unused =
        CheckDefaultDirectoryIsUnused(*config, RealFileSystem(), usual->second);
    if (!unused.ok()) return Fail(unused);
  }
  CaptureGrpcLog();
  const int code = RunProcess(*std::move(config), command.ready_file);
  FlushLog();
  return code;
}

int Main(const std::vector<std::string>& arguments) {
  ::umask(077);  // also for the files of RocksDB and of the tools
  InstallCrashHandler(VersionLine(), FlushBeforeAbort);
  const absl::StatusOr<CommandLine> command = ParseCommandLine(arguments);
  if (!command.ok()) return Fail(command.status());
  switch (command->action) {
    case Action::kHelp:
      std::cout << HelpText();
      return 0;
    case Action::kVersion:
      std::cout << VersionLine() << '\n';
      return 0;
    case Action::kPrintConfigDocs:
      std::cout << FormatConfigDocs();
      return 0;
    case Action::kInspect:
      return storage::RunInspect(RealFileSystem(), command->arguments, std::cout, std::cerr,
                                 storage::InspectRocksDbFolds);
    case Action::kRecover:
      return storage::RunRecover(RealFileSystem(), command->arguments, std::cout, std::cerr,
                                 {ForecastLoss, IsBookkeeping, EncodeLostBrokers});
    case Action::kRun:
      RemoveReadyFile(RealFileSystem(), command->ready_file);
      break;
    default:
      break;
  }
  return RunConfigured(*command);
}

}  // namespace
}  // namespace varve::server

// Some builds of jemalloc, such as conda-forge's 5.3.0, replace free but not aligned_alloc. Asio
// would then get blocks from the C library and give them back to jemalloc, which crashes.
extern "C" [[gnu::visibility("default")]] void* aligned_alloc(size_t alignment,
                                                              size_t size) noexcept {
  void* block = nullptr;
  const int error = ::posix_memalign(&block, std::max(alignment, sizeof(void*)), size);
  if (error != 0) errno = error;
  return block;
}

int main(int argc, char** argv) {
  return varve::server::Main(std::vector<std::string>(argv + 1, argv + argc));
}
