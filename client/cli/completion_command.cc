// varve completion SHELL, and the hidden command that its scripts call.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <memory>

#include "client/cli/command_line.h"
#include "client/cli/completion.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/connection_settings.h"
#include "client/cli/core/profiles.h"
#include "client/cli/core/terminal.h"
#include "common/base/text.h"
#include "varve/exchanges.h"
#include "varve/queue.h"
#include "varve/virtual_hosts.h"

namespace varve::cli {
namespace {

constexpr std::string_view kBashScript = R"sh(# bash completion for varve
_varve() {
  local lines
  mapfile -t lines < <("${1/#\~/$HOME}" __complete bash "${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null)
  COMPREPLY=("${lines[@]:1}")
  if [[ ${lines[0]-} == files ]]; then compopt -o default; fi
}
complete -F _varve varve
)sh";

constexpr std::string_view kZshScript = R"sh(#compdef varve
_varve() {
  local line
  local -a lines candidates
  lines=("${(@f)$(${words[1]/#\~/$HOME} __complete words "${(@Q)words[2,CURRENT-1]}" "${(Q)PREFIX}" 2>/dev/null)}")
  if [[ $lines[1] == files ]]; then
    compset -P '--[^=]#='
    _files
    return
  fi
  for line in "${(@)lines[2,-1]}"; do
    line=${${line//\\/\\\\}//:/\\:}
    candidates+=("${${line%$'\t'}/$'\t'/:}")
  done
  _describe varve candidates
}
if [[ $funcstack[1] == _varve ]]; then _varve "$@"; else compdef _varve varve; fi
)sh";

constexpr std::string_view kFishScript = R"sh(# fish completion for varve
function __varve_complete
    set -l words (commandline -opc)
    set -l word (commandline -ct | string unescape)
    set -l program (string replace -r '^~' -- $HOME $words[1])
    set -l lines ($program __complete words $words[2..] "$word" 2>/dev/null)
    if test "$lines[1]" = files
        __fish_complete_path (string replace -r -- '^--[^=]*=' '' "$word")
    else
        string join \n -- $lines[2..]
    end
end
complete -c varve -f -a '(__varve_complete)'
)sh";

// A shell waits for the names, so a cluster that is down must not hold it up.
constexpr std::chrono::milliseconds kNameLookUpTimeout{1'000};

template <class Item>
std::vector<std::string> NamesIn(const std::vector<Item>& items, std::string Item::*name) {
  std::vector<std::string> names;
  names.reserve(items.size());
  for (const Item& item : items) names.push_back(item.*name);
  return names;
}

std::vector<std::string> SavedProfileNames() {
  std::vector<std::string> names;
  if (const Result<Profiles> profiles = LoadProfiles(ProfilesPath()); profiles.ok())
    for (const auto& entry : profiles->by_name) names.push_back(entry.first);
  return names;
}

// Empty after any failure.
std::vector<std::string> LookUpNames(const Completion& completion) {
  if (completion.source == Completion::Source::kProfiles) return SavedProfileNames();
  std::vector<const char*> argv = {"varve", "topic", "list"};
  for (const std::string& word : completion.connection) argv.push_back(word.c_str());
  CommandLine command_line("topic");
  if (!command_line.Parse(static_cast<int>(argv.size()), argv.data()).run) return {};
  GlobalOptions options = command_line.context().options;
  if (!options.timeout_given) options.timeout = kNameLookUpTimeout;
  dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);  // so that no password is asked for
  if (!ResolveConnection(options).ok()) return {};
  const Result<Client> client = Connect(options);
  if (!client.ok()) return {};
  if (completion.source == Completion::Source::kTopics) {
    if (const auto all = Admin(*client).ListTopics(); all.ok())
      return NamesIn(*all, &TopicDescription::name);
  } else if (completion.source == Completion::Source::kGroups) {
    if (const auto all = Admin(*client).ListGroups(); all.ok())
      return NamesIn(all->groups, &GroupSummary::group);
  } else if (completion.source == Completion::Source::kExchanges) {
    if (const auto all = ExchangeClient(*client, completion.virtual_host).List(); all.ok()) {
      std::vector<std::string> names = NamesIn(*all, &ExchangeDescription::name);
      std::erase(names, "");  // the default exchange
      return names;
    }
  } else if (completion.source == Completion::Source::kVirtualHosts) {
    if (const auto all = VirtualHostClient(*client).List(); all.ok())
      return NamesIn(*all, &VirtualHostDescription::name);
  } else if (const auto all = QueueClient(*client, completion.virtual_host).List(); all.ok()) {
    return NamesIn(*all, &QueueDescription::name);
  }
  return {};
}

// The words of a command line, without their quotes. The last one may be empty.
struct BashWords {
  std::vector<std::string> words = {""};
  char open_quote = 0;
};

BashWords SplitBashLine(std::string_view line) {
  BashWords out;
  bool in_word = false;
  for (size_t i = 0; i < line.size(); ++i) {
    const char c = line[i];
    const bool space = out.open_quote == 0 && (c == ' ' || c == '\t' || c == '\n');
    if (space) {
      if (in_word) out.words.emplace_back();
    } else if (c == '\\' && out.open_quote != '\'') {
      if (++i < line.size()) out.words.back() += line[i];
    } else if (out.open_quote == 0 ? c == '\'' || c == '"' : c == out.open_quote) {
      out.open_quote = out.open_quote == 0 ? c : '\0';
    } else {
      out.words.back() += c;
    }
    in_word = !space;
  }
  return out;
}

// Bash inserts a candidate as it is, and names are chosen by other users of the cluster.
std::string QuoteForBash(std::string_view word, char open_quote) {
  constexpr std::string_view kSpecial = " !\"#$&'()*;<>?[\\]^`{|}~";
  std::string out;
  for (const char c : word) {
    if (kSpecial.find(c) == std::string_view::npos || (open_quote != 0 && c == ' ')) {
      out += c;
    } else if (open_quote == 0) {
      (out += '\\') += c;
    } else {
      out += {open_quote, '\\', c, open_quote};
    }
  }
  return out;
}

// The candidates that begin with the last of `words`, and hold no control characters.
Completion MatchingCandidates(const std::vector<std::string>& words) {
  const CommandLine command_line;
  Completion completion = CompleteWords(command_line.app(), words);
  if (completion.source != Completion::Source::kNone &&
      completion.source != Completion::Source::kFiles)
    for (std::string& name : LookUpNames(completion))
      completion.candidates.push_back({std::move(name)});
  for (Completion::Candidate& each : completion.candidates) each.word.insert(0, completion.prefix);
  std::erase_if(completion.candidates, [&](const Completion::Candidate& each) {
    return !each.word.starts_with(words.back()) || EscapeText(each.word) != each.word;
  });
  return completion;
}

}  // namespace

int RunCompletion(const std::vector<std::string>& arguments) {
  const bool bash = arguments.size() == 3 && arguments[0] == "bash";
  if (!bash && (arguments.size() < 2 || arguments[0] != "words")) return kExitUsage;
  std::vector<std::string> words = bash ? SplitBashLine(arguments[1]).words : arguments;
  words.erase(words.begin());
  if (words.empty()) return kExitUsage;
  // Bash replaces only the part of a word that follows a quote, ':' or '='.
  BashWords kept;
  if (bash && arguments[1].ends_with(arguments[2]))
    kept = SplitBashLine(arguments[1].substr(0, arguments[1].size() - arguments[2].size()));
  const Completion completion = MatchingCandidates(words);
  std::string out = completion.source == Completion::Source::kFiles ? "files\n" : "words\n";
  for (const auto& [word, description] : completion.candidates) {
    if (bash) {
      out += QuoteForBash(word.substr(std::min(word.size(), kept.words.back().size())),
                          kept.open_quote);
    } else {
      ((out += word) += '\t') += EscapeText(description);
    }
    out += '\n';
  }
  return ExitCodeOf(WriteOut(out));
}

void AddCompletionCommand(CLI::App& root, CommandContext& context) {
  auto shell = std::make_shared<std::string>();
  CLI::App* command = AddCommand(
      root, "completion", "Print the script that completes commands, options and names in a shell",
      {"varve completion bash > ~/.local/share/bash-completion/completions/varve",
       "varve completion zsh > ~/.zfunc/_varve",
       "varve completion fish > ~/.config/fish/completions/varve.fish"});
  command->add_option("SHELL", *shell, "The shell")
      ->required()
      ->check(CLI::IsMember({"bash", "zsh", "fish"}));
  AddOutputOptions(*command, context.options, {});
  SetLocalAction(*command, context, [shell](const GlobalOptions&) {
    return WriteOut(*shell == "bash" ? kBashScript : *shell == "zsh" ? kZshScript : kFishScript);
  });
}

}  // namespace varve::cli
