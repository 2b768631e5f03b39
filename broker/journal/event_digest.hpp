// Merges equal events into one, so that a burst of failures does not push all other events out of the store.
//
// Events are merged if they occur within one second, have the same reason, and concern either the children of
// one dynamic supervisor or one other actor. The merged event has a count, and the path of the last
// occurrence. Reasons are the same if they differ only in digits and quoted words.
//
// Threads   a plain value.
#pragma once

#include "persist/tables/tree_events.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <utility>

namespace posthorn {

class event_digest {
public:
  // The number of distinct events that are tracked in one second. Further ones are not merged.
  static constexpr std::size_t kinds_max = 1000;

  // `group` is the path shared by the events that may be merged; if it is empty, the event is not merged. A
  // new event increments `last_number`. A repeated event is returned with the number of the earlier one, and
  // replaces it.
  [[nodiscard]] tree_event add(tree_event event, const std::string& group, std::uint64_t& last_number);

private:
  using key = std::tuple<std::string, std::string, std::string>;  // group, kind, normalized reason
  struct known {
    std::uint64_t number = 0, count = 0;
  };

  std::int64_t second_ = 0;
  std::map<key, known> known_;  // of this second
};

// Merges equal node-wide events (broker/telemetry/node_events.hpp) within one minute. When one kind and source has
// reached its `share` of distinct events, one more event counts the rest.
class node_event_digest {
public:
  // Any client can cause a rejected login, so these events get the smallest share.
  static constexpr std::size_t share = 60, share_of_refusals = 5;

  [[nodiscard]] tree_event add(tree_event event, const std::string& source, std::uint64_t& last_number);

private:
  using texts = std::pair<std::string, std::string>;
  struct known {
    std::uint64_t number = 0, count = 0;
  };

  std::int64_t minute_ = 0;
  std::map<texts, std::map<texts, known>> known_;  // by kind and source, then by place and reason
};

}  // namespace posthorn
