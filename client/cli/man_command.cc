// varve man: the manual page varve(1), written from the command tree.
#include <sstream>

#include "client/cli/command_line.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"

namespace varve::cli {
namespace {

// Text that roff prints as it is, so that examples can be copied.
std::string Roff(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '.' && (out.empty() || out.back() == '\n')) out += "\\&";
    if (c == '\\') {
      out += "\\e";
    } else if (c == '-') {
      out += "\\-";
    } else if (c == '\'') {
      out += "\\(aq";
    } else {
      out += c;
    }
  }
  return out;
}

std::string ManOption(const CLI::Option& option) {
  std::string names;
  for (const std::string& name : option.get_snames()) names.append("-").append(name) += ", ";
  for (const std::string& name : option.get_lnames()) names.append("--").append(name) += ", ";
  names = names.empty() ? option.get_name() : names.substr(0, names.size() - 2);
  std::string value = option.get_type_name();
  const size_t brace = value.find('{');
  value = brace == std::string::npos ? value.substr(0, value.find(':'))
                                     : value.substr(brace, value.find('}') - brace + 1);
  const bool has_value = option.get_items_expected_max() > 0 &&
                         (!option.get_positional() || brace != std::string::npos);
  std::string text = option.get_description() + ".";
  if (option.get_required() && !option.get_positional()) text += " Required.";
  // The default of --server depends on the environment.
  if (const std::string fallback =
          option.get_name() == "--server" ? GlobalOptions().server : option.get_default_str();
      has_value && !fallback.empty())
    text += " Default: " + fallback;
  return ".TP\n\\fB" + Roff(names) + "\\fR" + (has_value ? " \\fI" + Roff(value) + "\\fR" : "") +
         "\n" + Roff(text) + "\n";
}

void AppendManCommands(const CLI::App& root, const CLI::App& command, const std::string& path,
                       std::string& out) {
  const auto children = command.get_subcommands([](const CLI::App*) { return true; });
  for (const CLI::App* child : children)
    AppendManCommands(root, *child, path + " " + child->get_name(), out);
  if (!children.empty()) return;
  std::string usage = path, options;
  for (const CLI::Option* option : command.get_options()) {
    if (option->get_group().empty()) continue;  // The help hides it too.
    const std::string name = option->get_name();
    if (option->get_positional()) {
      const std::string word = name + (option->get_expected_max() > 1 ? "..." : "");
      usage += option->get_required() ? " " + word : " [" + word + "]";
    }
    const CLI::Option* common = root.get_option_no_throw(name);
    if (common == nullptr || common->get_description() != option->get_description())
      options += ManOption(*option);
  }
  out += ".SS " + Roff(usage) + "\n" + Roff(command.get_description()) + ".\n" + options +
         ".PP\n.EX\n";
  std::istringstream footer(command.get_footer());
  for (std::string line; std::getline(footer, line);)
    if (line.starts_with("  ")) out += Roff(line.substr(2)) + "\n";
  out += ".EE\n";
}

std::string ManPage(const CLI::App& root) {
  std::string out = ".TH VARVE 1 \"\" \"varve " VARVE_VERSION
                    "\" \"User Commands\"\n.nh\n.ad l\n"
                    ".SH NAME\nvarve \\- the command line client for varve clusters\n"
                    ".SH SYNOPSIS\n.B varve\n.I COMMAND\n.RI [ OPTION ]...\n"
                    ".SH DESCRIPTION\n" +
                    Roff(root.get_description()) + "\n.PP\n" + Roff(root.get_footer()) +
                    "\n.SH OPTIONS\nThe commands that contact a cluster share these options.\n";
  for (const CLI::Option* option : root.get_options()) out += ManOption(*option);
  out += ".SH COMMANDS\n";
  AppendManCommands(root, root, root.get_name(), out);
  return out +
         ".SH SEE ALSO\nThe manual's page docs/reference/cli.md describes the environment "
         "variables, profiles and output formats.\n";
}

}  // namespace

void AddManCommand(CLI::App& root, CommandContext& context) {
  CLI::App* command = AddCommand(root, "man", "Print the manual page of all commands, in roff",
                                 {"varve man | man -l -", "varve man > varve.1"});
  AddOutputOptions(*command, context.options, {});
  SetLocalAction(*command, context,
                 [](const GlobalOptions&) { return WriteOut(ManPage(CommandLine().app())); });
}

}  // namespace varve::cli
