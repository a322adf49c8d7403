// Shell completion. The scripts of `varve completion` hold no command names: at each Tab they call
// `varve __complete`, which looks the words up in the command tree.
#ifndef VARVE_CLIENT_CLI_COMPLETION_H_
#define VARVE_CLIENT_CLI_COMPLETION_H_

#include <string>
#include <string_view>
#include <vector>

namespace CLI {
class App;
}

namespace varve::cli {

struct Completion {
  enum class Source {
    kNone,
    kFiles,
    kTopics,
    kGroups,
    kQueues,
    kExchanges,
    kVirtualHosts,
    kProfiles
  };
  struct Candidate {
    std::string word;
    std::string description = {};
  };
  std::vector<Candidate> candidates;  // not yet filtered by what was typed
  Source source = Source::kNone;      // of more candidates
  std::string prefix;                 // "--option=" if the word begins so
  // The options that were typed and that choose the cluster and the login.
  std::vector<std::string> connection;
  std::string virtual_host = "/";  // as typed
};

// What may stand in place of the last of `words`, which follow the program's name. Contacts nobody.
Completion CompleteWords(const CLI::App& root, const std::vector<std::string>& words);

// The hidden command, with one of these argument lists:
//   words WORD...     prints lines of WORD, a tab and a description
//   bash LINE WORD    prints quoted replacements for WORD, with which LINE ends
// The first line is "files" if the shell should complete a file name, and "words" otherwise.
inline constexpr std::string_view kCompleteCommand = "__complete";
int RunCompletion(const std::vector<std::string>& arguments);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_COMPLETION_H_
