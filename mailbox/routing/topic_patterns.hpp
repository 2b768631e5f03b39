// The bindings of a topic exchange, found by a routing key [amqp 34].
//
// A pattern is a list of words with dots between them: `*` stands for one word, `#` for any number of them. The patterns
// form a trie of words. All that match are followed at once, word by word, so that many `#` in a pattern cost no more than
// the number of its words.
//
// Threads   as base/persistent_map.hpp.
#pragma once

#include "base/persistent_map.hpp"
#include "base/shared_value.hpp"
#include "mailbox/routing/headers_index.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

class topic_patterns {
public:
  // `key` tells bindings apart. What was added is removed with the same pattern and key.
  void add(std::string_view pattern, const std::string& key, const binding_ptr& binding);
  void remove(std::string_view pattern, const std::string& key);
  [[nodiscard]] bool empty() const noexcept { return root_.get() == nullptr; }

  template <class Visit>
  void for_each_match(std::string_view routing_key, const Visit& visit) const {
    std::vector<position> now, next;
    reach(now, root_.get(), false);
    auto rest = words_of(routing_key);
    while (rest && !now.empty()) {
      const auto [word, following] = split_word(*rest);
      next.clear();
      for (const auto& p : now) {
        if (p.behind_hash) reach(next, p.at, true);
        if (const auto* child = p.at->words.find(word)) reach(next, child, false);
        reach(next, p.at->star.get(), false);
      }
      std::swap(now, next);
      rest = following;
    }
    for (const auto& p : now) {
      p.at->here.for_each([&](const std::string&, const binding_ptr& b) { visit(b); });
    }
  }

private:
  // The words that are still to come; nothing: there are none.
  using word_list = std::optional<std::string_view>;

  struct node {
    persistent_map<node> words;
    shared_value<node> star, hash;
    binding_set here;  // bindings whose pattern ends here

    [[nodiscard]] bool empty() const noexcept { return words.empty() && !star && !hash && here.empty(); }
  };
  struct position {
    const node* at;
    bool behind_hash;  // the `#` before it takes any further word as well
  };

  // An empty key has no words, rather than one empty word.
  static word_list words_of(std::string_view key) noexcept {
    if (key.empty()) return std::nullopt;
    return key;
  }
  // The first word, and what follows it. "a..b" has an empty word in the middle [amqp 34].
  static std::pair<std::string_view, word_list> split_word(std::string_view words) noexcept {
    const auto dot = words.find('.');
    if (dot == std::string_view::npos) return {words, std::nullopt};
    return {words.substr(0, dot), words.substr(dot + 1)};
  }
  static void reach(std::vector<position>& positions, const node* at, bool behind_hash) {
    while (at != nullptr &&
           std::none_of(positions.begin(), positions.end(), [&](const position& p) { return p.at == at; })) {
      positions.push_back({at, behind_hash});
      at = at->hash.get();  // `#` also takes no word at all
      behind_hash = true;
    }
  }
  static bool remove_below(node& at, word_list pattern, const std::string& key);

  shared_value<node> root_;
};

}  // namespace posthorn
