#include "client/cli/core/command_options.h"

#include <algorithm>
#include <cstdlib>
#include <iterator>

#include "client/cli/core/connection_settings.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

struct CompressionChoice {
  const char* name;
  Compression value;
};
constexpr CompressionChoice kCompressions[] = {{"none", Compression::kNone},
                                               {"gzip", Compression::kGzip},
                                               {"snappy", Compression::kSnappy},
                                               {"lz4", Compression::kLz4},
                                               {"zstd", Compression::kZstd}};

constexpr const char* kCommonGroup = "Common options";

OutputFormat FormatNamed(const std::string& name) {
  if (name == "json") return OutputFormat::kJson;
  return name == "jsonl" ? OutputFormat::kJsonLines : OutputFormat::kTable;
}

template <class T>
CLI::Option* AddParsed(CLI::App& command, const std::string& names, T& target,
                       Result<T> (*parse)(std::string_view), const std::string& description) {
  const auto set = [&target, names, parse](const std::string& text) {
    const Result<T> value = parse(text);
    // CLI11 reports what is thrown here as a usage error of the option.
    if (const Status why = value.status(); !why.ok())
      throw CLI::ValidationError(names, StrCat(why.message(), ". ", why.advice()));
    target = *value;
  };
  return command.add_option_function<std::string>(names, set, description);
}

}  // namespace

CLI::App* AddCommand(CLI::App& parent, const std::string& name, const std::string& description,
                     std::initializer_list<const char*> examples) {
  CLI::App* command = parent.add_subcommand(name, description);
  std::string footer = "Examples:";
  for (const char* example : examples) footer += std::string("\n  ") + example;
  command->footer(footer);
  return command;
}

CLI::App* AddCommandGroup(CLI::App& parent, const std::string& name,
                          const std::string& description) {
  return parent.add_subcommand(name, description)->require_subcommand(1);
}

// CLI11's conversion to a vector gives "{}" and "%%" a meaning, so this takes the unconverted
// values.
CLI::Option* AddStrings(CLI::App& command, const std::string& names,
                        std::vector<std::string>& target, const std::string& description) {
  const auto option = std::make_shared<CLI::Option*>();
  const auto set = [&target, option](const auto& /*converted*/) { target = (*option)->results(); };
  *option = command.add_option_function<std::vector<std::string>>(names, set, description);
  return *option;
}

std::string DefaultServer() {
  const char* server = std::getenv("VARVE_SERVER");
  return server != nullptr && *server != '\0' ? server : "localhost:9640";
}

void AddCommonOptions(CLI::App& command, GlobalOptions& options,
                      std::initializer_list<const char*> formats) {
  command
      .add_option("-s,--server", options.server,
                  "Broker addresses as host:port, separated by commas; also read from VARVE_SERVER")
      ->type_name("ADDRESS")
      ->default_str(options.server)
      ->each([&options](const std::string&) { options.server_given = true; })
      ->group(kCommonGroup);
  AddDuration(command, "--timeout", options.timeout, "Time limit for one request")
      ->each([&options](const std::string&) { options.timeout_given = true; })
      ->group(kCommonGroup);
  AddOutputOptions(command, options, formats);
  AddSecurityOptions(command, options);
}

void AddOutputOptions(CLI::App& command, GlobalOptions& options,
                      std::initializer_list<const char*> formats) {
  command.add_flag("-q,--quiet", options.quiet, "Do not print progress or summaries")
      ->group(kCommonGroup);
  if (formats.size() == 0) return;
  const std::vector<std::string> names(formats.begin(), formats.end());
  command
      .add_option_function<std::string>(
          "-o,--output",
          [&options](const std::string& name) { options.output = FormatNamed(name); },
          "Output format")
      ->type_name("FORMAT")
      ->check(CLI::IsMember(names))
      ->group(kCommonGroup);
}

CLI::Option* AddSize(CLI::App& command, const std::string& names, uint64_t& target,
                     const std::string& description) {
  CLI::Option* option =
      AddParsed(command, names, target, ParseSize, description)->type_name("SIZE");
  return target > 0 ? option->default_str(HumanSize(target)) : option;
}

CLI::Option* AddDuration(CLI::App& command, const std::string& names,
                         std::chrono::nanoseconds& target, const std::string& description) {
  CLI::Option* option =
      AddParsed(command, names, target, ParseDuration, description)->type_name("DURATION");
  return target.count() > 0 ? option->default_str(ExactDuration(target)) : option;
}

CLI::Option* AddOffsetGap(CLI::App& command, std::optional<int64_t>& target) {
  return command
      .add_option_function<int64_t>(
          "--offset-gap", [&target](int64_t gap) { target = gap; },
          "Offsets to leave unused: random if a job stores its offsets elsewhere, else 0")
      ->transform([](const std::string& text) { return text == "random" ? "-1" : text; })
      ->type_name("N|random");
}

CLI::Option* AddCompression(CLI::App& command, Compression& target) {
  std::vector<std::string> names;
  for (const CompressionChoice& choice : kCompressions) names.emplace_back(choice.name);
  return command
      .add_option_function<std::string>(
          "--compress",
          [&target](const std::string& name) {
            for (const CompressionChoice& choice : kCompressions) {
              if (name == choice.name) target = choice.value;
            }
          },
          "Compression codec for batches")
      ->type_name("CODEC")
      ->default_str("none")
      ->check(CLI::IsMember(names));
}

std::string_view CompressionName(Compression compression) {
  const auto* found = std::find_if(std::begin(kCompressions), std::end(kCompressions),
                                   [&](const auto& choice) { return choice.value == compression; });
  return found == std::end(kCompressions) ? "unknown" : found->name;
}

}  // namespace varve::cli
