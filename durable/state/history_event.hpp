// One event that a durable actor has recorded. It is apart from history.hpp, whose includes cost a service 12 % of its compile time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace posthorn {

struct history_event {
  std::uint64_t number = 0;     // 1, 2, 3, … for each actor
  std::string type;             // the id of its schema: "0x…", 16 hexadecimal digits
  std::vector<std::byte> body;  // a flat Cap'n Proto message
};

}  // namespace posthorn
