// The subscriptions of one connection, in the order of their creation. Most clients have a few, which are scanned. A
// larger table gets an index, so that the cost of a message does not grow with the filters that it does not match.
//
// Threads   a plain value.
#pragma once

#include "gateway/mqtt/session_state.hpp"
#include "gateway/mqtt/topic_tree.hpp"

#include <algorithm>
#include <list>

namespace posthorn::mqtt {

class subscription_table {
public:
  using iterator = std::list<subscription>::iterator;

  [[nodiscard]] auto begin() const noexcept { return all_.begin(); }
  [[nodiscard]] auto end() const noexcept { return all_.end(); }
  [[nodiscard]] std::size_t size() const noexcept { return all_.size(); }
  // Returns true if a subscription has an identifier.
  [[nodiscard]] bool has_ids() const noexcept { return id_count_ != 0; }

  [[nodiscard]] iterator find(std::string_view filter) {
    if (!index_) return std::ranges::find(all_, filter, &subscription::filter);
    const auto found = index_->by_filter.find(filter);
    return found == index_->by_filter.end() ? all_.end() : found->second;
  }

  // The filter must be new.
  void add(const subscription& one) {
    if (one.id != 0) ++id_count_;
    auto at = all_.insert(all_.end(), one);
    if (!index_) {
      if (all_.size() <= scanned_max) return;
      index_ = std::make_unique<index>();
      at = all_.begin();
    }
    for (; at != all_.end(); ++at) {
      index_->by_filter.emplace(at->filter, at);
      if (!at->is_shared()) index_->by_topic.add(at->filter, &*at);
    }
  }

  // The filter must be the same.
  void replace(iterator at, const subscription& one) {
    if (at->id != 0) --id_count_;
    if (one.id != 0) ++id_count_;
    *at = one;
  }

  void erase(iterator at) {
    if (index_) {
      index_->by_filter.erase(at->filter);
      if (!at->is_shared()) index_->by_topic.remove(at->filter, &*at);
    }
    if (at->id != 0) --id_count_;
    all_.erase(at);
  }

  // Calls `visit(subscription)` for each one that matches and is not shared.
  template <class Visit>
  void match(std::string_view topic, const Visit& visit) const {
    if (index_) return index_->by_topic.match(topic, [&](const subscription* one) { visit(*one); });
    for (const auto& one : all_) {
      if (!one.is_shared() && matches(one.filter, topic)) visit(one);
    }
  }

private:
  static constexpr std::size_t scanned_max = 16;

  struct index {
    std::map<std::string, iterator, std::less<>> by_filter;
    topic_tree<const subscription*> by_topic;
  };

  std::list<subscription> all_;
  std::unique_ptr<index> index_;
  std::size_t id_count_ = 0;
};

}  // namespace posthorn::mqtt
