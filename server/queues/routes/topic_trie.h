// TopicTrie: the patterns of a topic exchange.
#ifndef VARVE_SERVER_QUEUES_ROUTES_TOPIC_TRIE_H_
#define VARVE_SERVER_QUEUES_ROUTES_TOPIC_TRIE_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace varve::server::routes {

// Patterns and routing keys are words between dots, and the empty text has no words. In a pattern,
// "*" matches one word and "#" matches any number of words.
//
// Matching follows all candidate nodes at once, so it visits each node at most once for each word
// of the key, whatever wildcards the patterns have. Threads may match at the same time.
class TopicTrie {
 public:
  void Add(std::string_view pattern);
  void Remove(std::string_view pattern);
  // The matching patterns, sorted. The views are valid until the next change.
  [[nodiscard]] std::vector<std::string_view> Match(std::string_view key) const;

 private:
  struct Node {
    std::map<std::string, std::unique_ptr<Node>, std::less<>> children;
    std::optional<std::string> pattern;  // that ends here
    bool repeats = false;                // The node stands for "#".
    [[nodiscard]] const Node* Child(std::string_view word) const;
  };

  Node root_;
};

}  // namespace varve::server::routes

#endif  // VARVE_SERVER_QUEUES_ROUTES_TOPIC_TRIE_H_
