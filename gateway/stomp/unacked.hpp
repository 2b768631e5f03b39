// The deliveries that a client has yet to acknowledge, and the ids by which it names them [stomp 6].
//
// Threads   plain values.
#pragma once

#include "gateway/stomp/frame.hpp"

#include <map>

namespace posthorn::stomp {

struct delivery_id {
  std::uint64_t consumer = 0;  // 0 if the delivery needs no acknowledgement
  std::uint64_t tag = 0;

  // Replaces `out` with the value of `message-id`. The name of the session makes it unique.
  void write(std::string_view session_name, std::string& out) const {
    out.assign(session_name)
        .append("@")
        .append(std::to_string(consumer))
        .append("@")
        .append(std::to_string(tag));
  }
  // Returns nullopt unless `write` has produced the string for this session.
  [[nodiscard]] static std::optional<delivery_id> parse(std::string_view session_name,
                                                        std::string_view text) noexcept {
    if (take_item(text, '@') != session_name) return std::nullopt;
    const auto first = to_number<std::uint64_t>(take_item(text, '@'));
    const auto second = to_number<std::uint64_t>(text);
    if (!first || !second) return std::nullopt;
    return delivery_id{*first, *second};
  }

  friend auto operator<=>(const delivery_id&, const delivery_id&) = default;
};

class unacked_deliveries {
public:
  void add(delivery_id id, bool is_cumulative) { entries_.emplace_hint(entries_.end(), id, is_cumulative); }

  // Removes the deliveries that an ACK or NACK of `id` covers, and calls `visit(id, is_cumulative)` for each, oldest first.
  // Returns false if `id` is not outstanding.
  template <class Visit>
  bool take(delivery_id id, Visit&& visit) {
    const auto last = entries_.find(id);
    if (last == entries_.end()) return false;
    take_range(last->second ? entries_.lower_bound({id.consumer, 0}) : last, std::next(last), visit);
    return true;
  }
  // The same for all deliveries to one consumer.
  template <class Visit>
  void take_all(std::uint64_t consumer, Visit&& visit) {
    take_range(entries_.lower_bound({consumer, 0}), entries_.lower_bound({consumer + 1, 0}), visit);
  }
  // Takes back the deliveries of an aborted transaction.
  void restore(unacked_deliveries& from) { entries_.merge(from.entries_); }

private:
  template <class Iterator, class Visit>
  void take_range(Iterator first, Iterator end, Visit& visit) {
    for (auto at = first; at != end; ++at) visit(at->first, at->second);
    entries_.erase(first, end);
  }

  std::map<delivery_id, bool> entries_;  // true with `ack:client`
};

}  // namespace posthorn::stomp
