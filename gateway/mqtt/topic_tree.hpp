// A trie from topic filters to sets of values, which finds the values whose filters match a topic.
//
// Filters must be valid, which limits every recursion here to `filter_levels_max` calls.
//
// Threads   const functions may run concurrently. A visitor must not change the tree.
#pragma once

#include "base/result.hpp"
#include "gateway/mqtt/topic.hpp"

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::mqtt {

// `Less` orders the values of one filter, and so defines which of them are the same.
template <class Value, class Less = std::less<>>
class topic_tree {
public:
  // Replaces an equivalent value. Returns true if the filter had no value before.
  bool add(std::string_view filter, Value value) {
    expects(is_valid_filter(filter), "a topic tree contains only valid filters");
    auto* at = &root_;
    for (topic_levels rest{filter}; !rest.done();) at = &at->make_child(rest.next());
    const bool is_new = at->values.empty();
    at->values.erase(value);
    at->values.insert(std::move(value));
    return is_new;
  }

  // Returns true if this call removed the filter's last value.
  bool remove(std::string_view filter, const Value& value) {
    return remove_below(root_, topic_levels{filter}, value);
  }

  // Calls `visit(value)` for each value of each matching filter.
  template <class Visit>
  void match(std::string_view topic, Visit&& visit) const {
    search(root_, topic_levels{topic}, !topic.starts_with('$'), [&](const node& found) {
      for (const auto& value : found.values) visit(value);
      return false;
    });
  }

  [[nodiscard]] bool any(std::string_view topic) const {
    return search(root_, topic_levels{topic}, !topic.starts_with('$'),
                  [](const node& found) { return !found.values.empty(); });
  }

  // Calls `visit(filter, value)` for each entry. The filter is a `const std::string&`, valid during the call.
  template <class Visit>
  void for_each(Visit&& visit) const {
    std::string path;
    walk(root_, path, visit);
  }

  [[nodiscard]] bool empty() const noexcept { return root_.empty(); }

private:
  struct node {
    std::map<std::string, std::unique_ptr<node>, std::less<>> children;
    // The children '+' and '#', or null. These shortcuts save two of three lookups per level.
    const node* plus = nullptr;
    const node* hash = nullptr;
    std::set<Value, Less> values;

    [[nodiscard]] bool empty() const noexcept { return children.empty() && values.empty(); }
    void set_shortcut(std::string_view level, const node* child) noexcept {
      if (level == "+") plus = child;
      if (level == "#") hash = child;
    }
    node& make_child(std::string_view level) {
      auto found = children.find(level);
      if (found == children.end()) found = children.emplace(level, std::make_unique<node>()).first;
      set_shortcut(level, found->second.get());
      return *found->second;
    }
  };

  static bool remove_below(node& at, topic_levels rest, const Value& value) {
    if (rest.done()) return at.values.erase(value) != 0 && at.values.empty();
    const auto child = at.children.find(rest.next());
    if (child == at.children.end()) return false;
    const bool was_last = remove_below(*child->second, rest, value);
    if (child->second->empty()) {
      at.set_shortcut(child->first, nullptr);
      at.children.erase(child);
    }
    return was_last;
  }

  // Calls `stops` for the matching nodes until it returns true, and returns whether it did.
  template <class Stops>
  static bool search(const node& at, topic_levels rest, bool with_wildcards, const Stops& stops) {
    if (at.children.empty()) return rest.done() && stops(at);
    if (with_wildcards && at.hash != nullptr && stops(*at.hash)) return true;
    if (rest.done()) return stops(at);
    const auto child = at.children.find(rest.next());
    if (child != at.children.end() && search(*child->second, rest, true, stops)) return true;
    return with_wildcards && at.plus != nullptr && search(*at.plus, rest, true, stops);
  }

  template <class Visit>
  static void walk(const node& at, std::string& path, Visit& visit) {
    const auto prefix_size = path.size();
    for (const auto& [level, child] : at.children) {
      path += level;
      for (const auto& value : child->values) visit(std::as_const(path), value);
      path += '/';
      walk(*child, path, visit);
      path.resize(prefix_size);
    }
  }

  node root_;
};

}  // namespace posthorn::mqtt
