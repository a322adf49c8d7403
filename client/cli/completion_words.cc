// Finds the candidates for a word in the command tree.
#include <CLI/CLI.hpp>
#include <algorithm>

#include "client/cli/completion.h"

namespace varve::cli {
namespace {

using CompletionSource = Completion::Source;

// The option's role follows from its name, its type name, and the noun of its command.
CompletionSource SourceOfOption(const CLI::App& command, const CLI::Option& option,
                                const std::string& type) {
  const std::string name = option.get_name();
  const bool names_existing = name == "NAME" && command.get_name() != "create";
  const std::string noun =
      names_existing && command.get_parent() != nullptr ? command.get_parent()->get_name() : "";
  if (type == "FILE" || type == "DIR" || type == "PROGRAM") return CompletionSource::kFiles;
  if (name == "TOPIC" || name.ends_with("-topic") || noun == "topic")
    return CompletionSource::kTopics;
  if (name == "--group" || noun == "group") return CompletionSource::kGroups;
  if (type == "QUEUE" || name == "--queue" || noun == "queue") return CompletionSource::kQueues;
  if (type == "EXCHANGE" || name == "--exchange" || name.ends_with("-letter-exchange") ||
      noun == "exchange")
    return CompletionSource::kExchanges;
  if (type == "VHOST" || noun == "vhost") return CompletionSource::kVirtualHosts;
  if (name == "--profile" || noun == "profile") return CompletionSource::kProfiles;
  return CompletionSource::kNone;
}

void AddValuesOf(const CLI::App& command, const CLI::Option& option, Completion& out) {
  // CLI11 appends the choices to the type name: "FORMAT:{table,json}".
  const std::string described = option.get_type_name();
  const std::string type = described.substr(0, described.find(':'));
  out.source = SourceOfOption(command, option, type);
  std::string choices;
  if (const size_t brace = described.find('{'); brace != std::string::npos) {
    choices = described.substr(brace + 1, described.find('}') - brace - 1);
  } else if (type == "POSITION") {
    choices = "start,end,earliest,latest";
  } else if (option.get_name() == "--records") {
    choices = "lines,raw-lines,length-prefixed";
    if (command.get_name() == "produce") choices += ",jsonl";
  }
  if (choices.empty()) return;
  for (std::string& choice : CLI::detail::split(choices, ','))
    out.candidates.push_back({std::move(choice)});
}

// The state after the words that are complete.
class TypedWords {
 public:
  explicit TypedWords(const CLI::App& root) : root_(root), command_(&root) {}

  void Add(const std::string& word, Completion& out) {
    if (awaited_ != nullptr) {
      if (ChoosesCluster(*awaited_))
        out.connection.insert(out.connection.end(), {awaited_->get_name(), word});
      if (awaited_->get_name() == "--vhost") out.virtual_host = word;
      awaited_ = nullptr;
    } else if (IsOption(word)) {
      AddOption(word, out);
    } else if (Subcommands().empty()) {
      ++positionals_;
    } else {
      for (const CLI::App* child : Subcommands())
        if (child->check_name(word)) command_ = child;
    }
  }

  void Complete(const std::string& word, Completion& out) const {
    if (awaited_ != nullptr) return AddValuesOf(*command_, *awaited_, out);
    if (IsOption(word)) return CompleteOption(word, out);
    for (const CLI::App* child : Subcommands())
      out.candidates.push_back({child->get_name(), child->get_description()});
    if (command_ == &root_) {  // PrepareArguments reads these two words
      out.candidates.push_back({"help", "Show the options and examples of a command"});
      out.candidates.push_back({"version", "Print the version"});
    }
    size_t position = 0;
    for (const CLI::Option* option : command_->get_options()) {
      if (!option->get_positional()) continue;
      if (position++ == positionals_ || option->get_expected_max() > 1)
        return AddValuesOf(*command_, *option, out);
    }
  }

 private:
  [[nodiscard]] bool IsOption(const std::string& word) const {
    return !options_ended_ && word.starts_with('-');
  }
  [[nodiscard]] std::vector<const CLI::App*> Subcommands() const {
    return command_->get_subcommands([](const CLI::App*) { return true; });
  }
  [[nodiscard]] bool ChoosesCluster(const CLI::Option& option) const {
    const std::string name = option.get_name();
    return root_.get_option_no_throw(name) != nullptr && name != "--output" && name != "--help";
  }

  void AddOption(const std::string& word, Completion& out) {
    options_ended_ = word == "--";
    // The value may be attached, as in "--server=a:1" and "-sa:1".
    const std::string name = word.substr(0, word.starts_with("--") ? word.find('=') : 2);
    const CLI::Option* option = command_->get_option_no_throw(name);
    if (option == nullptr) return;
    if (name == word && option->get_items_expected_max() > 0) {
      awaited_ = option;
    } else if (name == "--vhost") {
      out.virtual_host = word.substr(name.size() + 1);
    } else if (ChoosesCluster(*option)) {
      out.connection.push_back(word);
    }
  }

  void CompleteOption(const std::string& word, Completion& out) const {
    if (const size_t equals = word.find('='); equals != std::string::npos) {
      out.prefix = word.substr(0, equals + 1);
      if (const CLI::Option* option = command_->get_option_no_throw(word.substr(0, equals)))
        AddValuesOf(*command_, *option, out);
      return;
    }
    for (const CLI::Option* option : command_->get_options()) {
      if (option->get_group().empty()) continue;  // The help hides it too.
      for (const std::string& name : option->get_lnames())
        out.candidates.push_back({"--" + name, option->get_description()});
    }
  }

  const CLI::App& root_;
  const CLI::App* command_;
  const CLI::Option* awaited_ = nullptr;  // its value comes next
  size_t positionals_ = 0;
  bool options_ended_ = false;
};

}  // namespace

Completion CompleteWords(const CLI::App& root, const std::vector<std::string>& words) {
  Completion out;
  TypedWords typed(root);
  for (size_t i = 0; i + 1 < words.size(); ++i) typed.Add(words[i], out);
  typed.Complete(words.empty() ? "" : words.back(), out);
  return out;
}

}  // namespace varve::cli
