#include "client/cli/core/arguments.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <initializer_list>
#include <string_view>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/literal_values.h"
#include "common/base/edit_distance.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

bool IsOneOf(std::string_view word, std::initializer_list<std::string_view> words) {
  return std::find(words.begin(), words.end(), word) != words.end();
}

// CLI11 converts with strtol in base 0, which reads 010 as 8, wraps -1 and saturates.
std::string ToDecimal(std::string& text, bool may_be_negative) {
  std::string_view digits = text;
  const bool negative = digits.starts_with('-');
  if (negative || digits.starts_with('+')) digits.remove_prefix(1);
  const bool hexadecimal = digits.starts_with("0x") || digits.starts_with("0X");
  if (hexadecimal) digits.remove_prefix(2);
  uint64_t value = 0;
  const char* last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, value, hexadecimal ? 16 : 10);
  if (error == std::errc::result_out_of_range) return QuoteText(text) + " is too large";
  if (error != std::errc() || end != last) return QuoteText(text) + " is not a whole number";
  if (negative && !may_be_negative) return QuoteText(text) + " is negative";
  text = (negative ? "-" : "") + std::to_string(value);
  return "";
}

void ApplyOptionRules(const CLI::App& command, CLI::Option& option) {
  const std::string name = option.get_name();
  // These take any bytes.
  if (IsOneOf(name, {"KEY", "VALUE", "COMMAND", "--key", "--format", "--header"})) return;
  if (TakesIntegers(option)) {
    const bool is_signed = name == "--shift";
    option.transform(
        CLI::Validator([is_signed](std::string& text) { return ToDecimal(text, is_signed); }, ""));
    return;
  }
  const std::string type = option.get_type_name();
  const bool bytes = IsOneOf(type.substr(0, type.find(':')), {"FILE", "DIR", "PROGRAM", "SEP"});
  const bool positional = option.get_positional();
  const auto check = [&command, bytes, positional](const std::string& text) -> std::string {
    if (text.empty()) return "the value is empty";
    if (!bytes && !IsUtf8(text)) return QuoteText(text) + " is not UTF-8";
    if (!positional && text.starts_with('-') && command.get_option_no_throw(text) != nullptr)
      return "the value is missing before " + text;
    return "";
  };
  // Before the option's own checks, which would quote the value.
  option.transform(CLI::Validator(check, ""));
}

std::vector<const CLI::App*> ChildrenOf(const CLI::App& command) {
  return command.get_subcommands([](const CLI::App*) { return true; });
}

Status UnknownCommand(const CLI::App& parent, const std::string& path, const std::string& word) {
  const std::vector<const CLI::App*> children = ChildrenOf(parent);
  const std::string lower = CLI::detail::to_lower(word);
  const CLI::App* nearest =
      *std::min_element(children.begin(), children.end(), [&](const auto* a, const auto* b) {
        return EditDistance(lower, a->get_name()) < EditDistance(lower, b->get_name());
      });
  return UsageError(
      "unknown command " + QuoteText(word) + "; the nearest is " + QuoteText(nearest->get_name()),
      "See " + path + " --help");
}

// Follows the command names in `words`, and returns the command that they lead to.
Result<const CLI::App*> FindCommand(const CLI::App& root, std::vector<std::string>& words) {
  const CLI::App* at = &root;
  std::string path = root.get_name();
  bool help = false;
  for (size_t i = 0; i < words.size() && !ChildrenOf(*at).empty(); ++i) {
    const std::string word = words[i];
    if (word.starts_with('-')) {
      const CLI::Option* option = root.get_option_no_throw(word);
      if (option != nullptr && option->get_items_expected_max() > 0) ++i;
      if (option == nullptr && word.find('=') == std::string::npos) break;  // CLI11 decides
    } else if (word == "help") {
      help = true;
      words.erase(words.begin() + static_cast<ptrdiff_t>(i--));
    } else if (word == "version" && at == &root) {
      words[i] = "--version";
    } else {
      const auto children = ChildrenOf(*at);
      const auto child = std::find_if(children.begin(), children.end(),
                                      [&](const CLI::App* each) { return each->check_name(word); });
      if (child == children.end()) return UnknownCommand(*at, path, word);
      at = *child;
      path += " " + at->get_name();
    }
  }
  if (help) words.emplace_back("--help");
  return at;
}

bool IsPasswordOption(const std::string& word) {
  return word == "--password" || word.starts_with("--password=") ||
         word.starts_with("--password-stdin=");
}

bool LooksLikeHeader(const std::string& word) {
  const size_t end =
      word.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-");
  return !word.starts_with('-') && end > 0 && end != std::string::npos && word[end] == '=';
}

}  // namespace

void ApplyArgumentRules(CLI::App& root) {
  for (CLI::Option* option : root.get_options()) {
    if (option->get_items_expected_max() == 0) continue;  // a flag
    ApplyOptionRules(root, *option);
    UnprotectValuesOf(*option);
  }
  if (root.get_name() == "list") root.alias("ls");
  for (CLI::App* child : root.get_subcommands([](CLI::App*) { return true; }))
    ApplyArgumentRules(*child);
}

void SetListsGreedy(CLI::App& root, bool greedy) {
  for (CLI::Option* option : root.get_options()) {
    if (option->get_positional()) continue;
    if (option->get_name() == "--header") {
      option->allow_extra_args(false);
    } else if (option->get_expected_max() > 1) {
      option->allow_extra_args(greedy);
    }
  }
  for (CLI::App* child : root.get_subcommands([](CLI::App*) { return true; }))
    SetListsGreedy(*child, greedy);
}

Result<std::vector<std::string>> PrepareArguments(const CLI::App& root,
                                                  std::vector<std::string> words) {
  // CLI11 would repeat the password in its complaint about an unknown option.
  if (std::any_of(words.begin(), std::find(words.begin(), words.end(), "--"), IsPasswordOption)) {
    return UsageError(
        "a password cannot be an argument, because other users can see those",
        "Log in with VARVE_PASSWORD or --password-file; give a new one with --password-stdin.");
  }
  const Result<const CLI::App*> command = FindCommand(root, words);
  if (!command.ok()) return command.status();
  for (size_t i = 0; i < words.size() && words[i] != "--"; ++i) {
    const std::string& word = words[i];
    if (!word.starts_with('-')) continue;
    const CLI::Option* option = (*command)->get_option_no_throw(word);
    if (option == nullptr || option->get_items_expected_max() == 0) continue;
    ++i;  // its value
    if (option->get_name() == "--header" && i + 1 < words.size() && LooksLikeHeader(words[i + 1]))
      return UsageError(QuoteText(words[i + 1]) + " could be a header or a record",
                        "Repeat -H for each header, and put record values after --.");
  }
  return ProtectValues(root, std::move(words));
}

}  // namespace varve::cli
