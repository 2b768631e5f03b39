// Makes one event of many that are the same, so that a storm of failures does not drive everything else out of the store.
//
// What happens within one second to the children of one dynamic supervisor, or again and again to one other actor, for one reason, is
// one event: with how often it was, and the path of the last one. Reasons are the same if they differ only in digits and quoted words.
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
  // So many kinds of events are told apart in one second. What is more stands for itself.
  static constexpr std::size_t kinds_max = 1000;

  // `group`: the path that the event shares with those that are counted together; empty: it stands for itself. `last_number` is counted up for a new event; one
  // that was told before comes back with its number, and stands for both.
  [[nodiscard]] tree_event add(tree_event event, const std::string& group, std::uint64_t& last_number);

private:
  using key = std::tuple<std::string, std::string, std::string>;  // group, kind, kernel of the reason
  struct known {
    std::uint64_t number = 0, count = 0;
  };

  std::int64_t second_ = 0;
  std::map<key, known> known_;  // of this second
};

// Does the same for the events of the node as a whole (broker/node_events.hpp), by the minute. Equal ones are one event. When a
// kind from one source has had its share of different ones, one more event counts the rest.
class node_event_digest {
public:
  // Anybody can have a login refused, so that these get the smallest share.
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
