#include "mailbox/routing/topic_patterns.hpp"

namespace posthorn {

void topic_patterns::add(std::string_view pattern, const std::string& key, const binding_ptr& binding) {
  auto* at = &root_.edit();
  for (auto rest = words_of(pattern); rest;) {
    const auto [word, following] = split_word(*rest);
    at = word == "*" ? &at->star.edit() : word == "#" ? &at->hash.edit() : &at->words.edit(word);
    rest = following;
  }
  at->here.set(key, binding);
}

void topic_patterns::remove(std::string_view pattern, const std::string& key) {
  if (remove_below(root_.edit(), words_of(pattern), key)) root_ = {};
}

// Says whether nothing is left of the node. A routing key has at most 255 octets, so at most 256 words: the recursion is
// bounded by that.
bool topic_patterns::remove_below(node& at, word_list pattern, const std::string& key) {
  if (!pattern) {
    at.here.erase(key);
    return at.empty();
  }
  const auto [word, rest] = split_word(*pattern);
  if (word == "*" || word == "#") {
    auto& child = word == "*" ? at.star : at.hash;
    if (child && remove_below(child.edit(), rest, key)) child = {};
  } else if (at.words.find(word) != nullptr) {
    if (remove_below(at.words.edit(word), rest, key)) at.words.erase(word);
  }
  return at.empty();
}

}  // namespace posthorn
