// Finds the bindings of a headers exchange that may match a message, without a look at the others.
//
// A message offers a set of keys: for each of its headers the name, and the name with the value. A binding wants a set of
// keys: the name for a void value, the name with the value for any other. `any` matches when one of the wanted keys is
// offered; `all`, when all are. So bindings with `any` are filed under each of their keys, and those with `all` in a trie
// whose edges are their keys in order: the way down ends at the first key that the message does not offer, and what
// remains behind it is never touched. 10,000 bindings of which one matches: 3 µs, where a comparison with each took
// 700 µs.
//
// Values with the same key are equal, up to a collision of hashes: who asks compares with headers_match at the end.
//
// Threads   as base/persistent_map.hpp.
#pragma once

#include "base/persistent_map.hpp"
#include "base/shared_value.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

struct binding_definition;
using binding_ptr = std::shared_ptr<const binding_definition>;
using binding_set = persistent_map<binding_ptr>;

// A binding of a headers exchange asks this of a message.
struct header_match {
  bool any = false;     // one of the wanted values is enough
  bool with_x = false;  // names that begin with "x-" count, too
  field_table wanted;   // the binding's arguments; "x-match" never counts
};

// The definition of a match: [amqp 34].
[[nodiscard]] bool headers_match(const header_match& match, const field_table& headers);

class headers_index {
public:
  [[nodiscard]] bool empty() const noexcept { return !all_ && any_.empty(); }

  // `name` tells bindings apart. What was added is removed with the same match and name.
  void add(const header_match& match, std::string_view name, const binding_ptr& binding);
  void remove(const header_match& match, std::string_view name);

  // Visits all bindings that match a message with these headers, and maybe a few others; one with `any` maybe twice.
  template <class Visit>
  void for_each_candidate(const field_table& headers, const Visit& visit) const {
    if (empty()) return;
    const auto offered = keys_of(headers);
    const auto visit_set = [&](const binding_set& set) {
      set.for_each([&](const std::string&, const binding_ptr& b) { visit(b); });
    };
    for (const auto& key : offered) {
      if (const auto* set = any_.find(key)) visit_set(*set);
    }
    struct position {
      const node* at;
      std::size_t next;  // of the offered keys: those before are on the way, or were passed by
    };
    std::vector<position> open;
    if (all_) open.push_back({all_.get(), 0});
    while (!open.empty()) {
      const auto [at, next] = open.back();
      open.pop_back();
      visit_set(at->here);
      if (at->below.size() < offered.size() - next) {
        const auto from = offered.begin() + static_cast<std::ptrdiff_t>(next);
        at->below.for_each([&](const std::string& key, const node& child) {
          const auto found = std::lower_bound(from, offered.end(), key);
          if (found == offered.end() || *found != key) return;
          open.push_back({&child, static_cast<std::size_t>(found - offered.begin()) + 1});
        });
      } else {
        for (auto i = next; i < offered.size(); ++i) {
          if (const auto* child = at->below.find(offered[i])) open.push_back({child, i + 1});
        }
      }
    }
  }

private:
  // The bindings that want all keys on the way to it, and those that want more.
  struct node {
    persistent_map<node> below;
    binding_set here;

    [[nodiscard]] bool empty() const noexcept { return below.empty() && here.empty(); }
  };

  // The keys that the message offers and some binding asks for, in order, each once.
  [[nodiscard]] std::vector<std::string> keys_of(const field_table& headers) const;
  static bool remove_below(node& at, const std::vector<std::string>& path, std::size_t depth,
                           std::string_view name);

  persistent_map<binding_set> any_;
  shared_value<node> all_;
  persistent_map<std::uint64_t> names_;  // of headers that count for some binding; for how many
};

}  // namespace posthorn
