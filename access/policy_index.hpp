// Finds the few policies of a set that may match a name, so that a virtual host with a policy for each of its queues does
// not try every pattern on every name.
//
// Each policy is filed under one string that every name it matches must contain (`pattern::required_literals`): the one that
// the fewest other policies share. A policy without such a string, as `a|b` or `.*`, is a candidate for every name.
//
// Threads   immutable after construction.
#pragma once

#include <cstddef>
#include <set>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace posthorn {

struct policy;

class policy_index {
public:
  // The policies outlive the index.
  explicit policy_index(std::vector<const policy*> policies);

  // All policies in order of precedence: by priority, then by name.
  [[nodiscard]] const std::vector<const policy*>& in_order() const noexcept { return in_order_; }
  // Returns at least those whose pattern matches the name, in order of precedence.
  [[nodiscard]] std::vector<const policy*> candidates_for(std::string_view name) const;

private:
  std::vector<const policy*> in_order_;
  // The numbers in these two are positions in `in_order_`.
  std::unordered_map<std::string_view, std::vector<std::size_t>> by_literal_;
  std::vector<std::size_t> without_literal_;
  std::set<std::size_t> literal_sizes_;
};

}  // namespace posthorn
