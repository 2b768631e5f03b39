// The mistakes that the code of a C++ worker has made so far, each once. Every connection reports them to its node.
//
// Threads   any.
#pragma once

#include "base/json_text.hpp"
#include "durable/kinds/unsafe_code.hpp"
#include "durable/workers/protocol/item.hpp"

#include <algorithm>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::workers {

class code_warnings {
public:
  // Ignores the warning if it is known, or if the list is full.
  void add(const std::string& kind, std::string text) {
    std::pair next{kind, std::move(text)};
    const std::lock_guard guard{mutex_};
    if (all_.size() < unsafe_code_max && std::ranges::find(all_, next) == all_.end())
      all_.push_back(std::move(next));
  }

  // Returns the `warning` items that a reader has not seen, and raises its count.
  [[nodiscard]] std::vector<item> take_after(std::size_t& seen_count) const {
    std::vector<item> out;
    const std::lock_guard guard{mutex_};
    for (; seen_count < all_.size(); ++seen_count) {
      const auto& [kind, text] = all_[seen_count];
      out.push_back({boost::json::object{{"t", "warning"}, {"kind", kind}, {"text", json_of_text(text)}}});
    }
    return out;
  }

private:
  mutable std::mutex mutex_;
  std::vector<std::pair<std::string, std::string>> all_;
};

}  // namespace posthorn::workers
