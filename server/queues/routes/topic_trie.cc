#include "server/queues/routes/topic_trie.h"

#include <algorithm>
#include <set>
#include <utility>

namespace varve::server::routes {
namespace {

std::vector<std::string_view> SplitWords(std::string_view text) {
  std::vector<std::string_view> words;
  if (text.empty()) return words;
  for (size_t dot = text.find('.'); dot != std::string_view::npos; dot = text.find('.')) {
    words.push_back(text.substr(0, dot));
    text.remove_prefix(dot + 1);
  }
  words.push_back(text);
  return words;
}

}  // namespace

const TopicTrie::Node* TopicTrie::Node::Child(std::string_view word) const {
  const auto child = children.find(word);
  return child == children.end() ? nullptr : child->second.get();
}

void TopicTrie::Add(std::string_view pattern) {
  Node* node = &root_;
  for (const std::string_view word : SplitWords(pattern)) {
    std::unique_ptr<Node>& child = node->children[std::string(word)];
    if (child == nullptr) child = std::make_unique<Node>();
    node = child.get();
    node->repeats = word == "#";
  }
  node->pattern = std::string(pattern);
}

void TopicTrie::Remove(std::string_view pattern) {
  const std::vector<std::string_view> words = SplitWords(pattern);
  std::vector<Node*> path{&root_};
  for (const std::string_view word : words) {
    const auto child = path.back()->children.find(word);
    if (child == path.back()->children.end()) return;
    path.push_back(child->second.get());
  }
  path.back()->pattern.reset();
  for (size_t i = words.size(); i > 0 && !path[i]->pattern && path[i]->children.empty(); --i)
    path[i - 1]->children.erase(std::string(words[i - 1]));
}

std::vector<std::string_view> TopicTrie::Match(std::string_view key) const {
  std::set<const Node*> reached;
  // "#" may match no word, so reaching a node also reaches the chain of "#" below it.
  const auto reach = [&reached](const Node* node) {
    while (node != nullptr && reached.insert(node).second) node = node->Child("#");
  };
  reach(&root_);
  for (const std::string_view word : SplitWords(key)) {
    for (const Node* node : std::exchange(reached, {})) {
      if (node->repeats) reach(node);
      reach(node->Child(word));
      reach(node->Child("*"));
    }
  }
  std::vector<std::string_view> patterns;
  for (const Node* node : reached)
    if (node->pattern) patterns.emplace_back(*node->pattern);
  std::sort(patterns.begin(), patterns.end());
  return patterns;
}

}  // namespace varve::server::routes
