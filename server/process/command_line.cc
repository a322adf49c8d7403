#include "server/process/command_line.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "common/base/error.h"
#include "common/credentials/local_file.h"
#include "server/api/version.h"

namespace varve::server {
namespace {

constexpr size_t kMaxConfigFileBytes = 1 << 20;

struct Switch {
  std::string_view name;
  Action action;
};
constexpr Switch kSwitches[] = {
    {"--help", Action::kHelp},
    {"-h", Action::kHelp},
    {"--version", Action::kVersion},
    {"--print-config", Action::kPrintConfig},
    {"--check-config", Action::kCheckConfig},
    {"--print-config-docs", Action::kPrintConfigDocs},
};

const Switch* FindSwitch(std::string_view argument) {
  for (const Switch& candidate : kSwitches)
    if (candidate.name == argument) return &candidate;
  return nullptr;
}

absl::StatusOr<std::vector<GivenValue>> ReadFile(const std::string& path) {
  const absl::StatusOr<std::string> bytes = ReadLocalFile(path, kMaxConfigFileBytes);
  if (bytes.ok()) return ReadConfigFile(path, *bytes);
  return MakeError(Reason::CONFIG_FILE_INVALID, "cannot read the configuration file ", path, ": ",
                   MessageOf(bytes.status()));
}

}  // namespace

absl::StatusOr<CommandLine> ParseCommandLine(const std::vector<std::string>& arguments) {
  CommandLine command;
  if (!arguments.empty() && (arguments[0] == "inspect" || arguments[0] == "recover")) {
    command.action = arguments[0] == "inspect" ? Action::kInspect : Action::kRecover;
    command.arguments.assign(arguments.begin() + 1, arguments.end());
    return command;
  }
  size_t first = 0;
  if (!arguments.empty() && arguments[0] == "backup") {
    command.action = Action::kBackup;
    for (first = 1; first < std::min<size_t>(arguments.size(), 5); ++first)
      command.arguments.push_back(arguments[first]);
  }
  if (!arguments.empty() && arguments[0] == "new-cluster") {
    command.action = Action::kNewCluster;
    first = 1;
  }
  for (size_t i = first; i < arguments.size(); ++i) {
    std::string argument = arguments[i];
    if (const Switch* found = FindSwitch(argument)) {
      command.action = found->action;
      continue;
    }
    if (!argument.starts_with("--"))
      return MakeError(
          Reason::CONFIG_FILE_INVALID, "argument \"", argument,
          "\" is not understood; expected new-cluster, inspect, recover or --key=value "
          "('varved --help')");
    if (argument.find('=') == std::string::npos && i + 1 < arguments.size() &&
        !arguments[i + 1].starts_with("--"))
      argument += "=" + arguments[++i];
    if (argument.starts_with("--restore=")) argument.insert(argument.find('='), ".url");
    if (argument.starts_with("--config=")) {
      command.config_file = argument.substr(9);
    } else if (argument.starts_with("--ready-file=")) {
      command.ready_file = argument.substr(13);
    } else {
      VARVE_ASSIGN_OR_RETURN(GivenValue flag, ReadFlag(argument));
      command.flags.push_back(std::move(flag));
    }
  }
  return command;
}

absl::StatusOr<Config> LoadConfig(const CommandLine& command,
                                  const std::map<std::string, std::string>& environment) {
  std::string path = command.config_file;
  if (const auto named = environment.find("VARVE_CONFIG");
      path.empty() && named != environment.end())
    path = named->second;
  std::error_code unknown;  // Reading the file then reports the cause.
  if (const auto usual = environment.find("VARVE_DEFAULT_CONFIG");
      path.empty() && usual != environment.end() &&
      (std::filesystem::exists(usual->second, unknown) || unknown))
    path = usual->second;
  std::vector<GivenValue> file;
  if (!path.empty()) {
    VARVE_ASSIGN_OR_RETURN(file, ReadFile(path));
  }
  VARVE_ASSIGN_OR_RETURN(const GivenVariables variables, ReadEnvironment(environment));
  return Config::Resolve({variables.defaults, std::move(file), variables.values, command.flags});
}

std::string HelpText() {
  return StrCat(
      "varved ", kVersion,
      ": one broker of varve\n\n"
      "  varved --data_dir=DIR [--config=FILE] [--key=value ...]\n"
      "  varved --data_dir=EMPTY --restore=URL --restore.offset_gap=N|random "
      "[--restore.point=TIME] ...\n"
      "  varved new-cluster --data_dir=EMPTY   lets the next start create a cluster, although\n"
      "                         the broker has a cluster_id, or a peer.address and no peers\n"
      "  varved inspect DIR [--json] [--commits] [--no-verify]\n"
      "  varved recover DIR [--lost-brokers NODE,... | --only-survivor] [--accept-loss]\n"
      "  varved recover DIR --undo\n\n"
      "A cluster of three: run this on each host, with its own node_id and name. Every broker\n"
      "gets the same bootstrap.nodes, a list of NODE_ID@HOST:PORT of the peer addresses.\n"
      "  varved --data_dir=DIR --node_id=1 --grpc.address=db1:9640 --peer.address=db1:9641 \\\n"
      "    --bootstrap.nodes=1@db1:9641,2@db2:9641,3@db3:9641 --security.allow_anonymous=true\n"
      "That gives every right to all who reach these ports. 'varve cluster prepare' writes\n"
      "settings with TLS and logins, and 'varve demo' runs three brokers on this machine.\n\n"
      "  --config=FILE          YAML file with settings (or VARVE_CONFIG)\n"
      "  --print-config         shows every setting and where its value came from\n"
      "  --check-config         checks all settings and their files, and exits\n"
      "  --ready-file=FILE      writes \"grpc=HOST:PORT http=HOST:PORT kafka=HOST:PORT\n"
      "                         amqp=HOST:PORT pid=N\" on one line there when ready;\n"
      "                         external listeners add external_grpc and external_kafka;\n"
      "                         the file is removed when the broker begins to stop\n"
      "  --print-config-docs    prints docs/reference/configuration.md\n"
      "  --version, --help\n\n"
      "Settings, each also as a line of the file and as an environment variable (grpc.address is\n"
      "VARVE_GRPC_ADDRESS), with their defaults:\n",
      FormatConfigHelp(),
      "\nSIGHUP reloads the TLS files."
      "\nSIGTERM or SIGINT drains and ends with 0; a second one ends at once. Exit codes: 4 port "
      "or\n"
      "directory in use, 5 not permitted, 6 disk, 10 damage, 11 directory of another cluster or\n"
      "node, 78 configuration, 1 other.\n");
}

}  // namespace varve::server
