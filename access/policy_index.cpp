#include "access/policy_index.hpp"

#include "access/policy.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

policy_index::policy_index(std::vector<const policy*> policies) : in_order_{std::move(policies)} {
  std::sort(in_order_.begin(), in_order_.end(), [](const policy* a, const policy* b) {
    return a->priority != b->priority ? a->priority > b->priority : a->name < b->name;
  });
  // Trying a few patterns is faster than looking up every substring of a name.
  constexpr std::size_t indexed_count_min = 8;
  std::unordered_map<std::string_view, std::size_t> uses;
  for (const auto* one : in_order_) {
    for (const auto& literal : one->names.required_literals()) ++uses[literal];
  }
  for (std::size_t position = 0; position < in_order_.size(); ++position) {
    const auto literals = in_order_[position]->names.required_literals();
    if (literals.empty() || in_order_.size() < indexed_count_min) {
      without_literal_.push_back(position);
      continue;
    }
    const auto& rarest =
        *std::min_element(literals.begin(), literals.end(), [&](const auto& a, const auto& b) {
          return uses[a] != uses[b] ? uses[a] < uses[b] : a.size() > b.size();
        });
    by_literal_[rarest].push_back(position);
    literal_sizes_.insert(rarest.size());
  }
}

std::vector<const policy*> policy_index::candidates_for(std::string_view name) const {
  std::vector<std::size_t> filed;
  for (const auto size : literal_sizes_) {
    for (std::size_t at = 0; at + size <= name.size(); ++at) {
      if (const auto found = by_literal_.find(name.substr(at, size)); found != by_literal_.end())
        filed.insert(filed.end(), found->second.begin(), found->second.end());
    }
  }
  std::sort(filed.begin(), filed.end());
  filed.erase(std::unique(filed.begin(), filed.end()), filed.end());
  const auto unfiled = filed.insert(filed.end(), without_literal_.begin(), without_literal_.end());
  std::inplace_merge(filed.begin(), unfiled, filed.end());
  std::vector<const policy*> out;
  out.reserve(filed.size());
  for (const auto position : filed) out.push_back(in_order_[position]);
  return out;
}

}  // namespace posthorn
