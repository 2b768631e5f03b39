// A group of the live tree whose members are not actors, such as consumers or topics.
//
// Threads   a plain value.
#pragma once

#include "management/live/live_updates.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct live_listing {
  std::uint32_t number = 0, parent = 0;  // No supervisor may have `number`.
  std::string_view path{}, kind{};
  std::uint64_t waiting = 0;
  std::vector<std::uint8_t> cells{};  // one for each member

  // `row_of` gets a slot, and is called only if there are few members.
  void add_to(live_snapshot& tree, std::size_t in_cell,
              const std::function<boost::json::object(std::size_t)>& row_of) const;
};

}  // namespace posthorn::http
