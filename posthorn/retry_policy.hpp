// The retry policy of an activity, or of one call.
#pragma once

#include <chrono>
#include <cstdint>
#include "posthorn/standard.hpp"

namespace posthorn {

// How a failed call of an activity is repeated.
struct retry_policy {
  std::uint32_t attempts_max = 101;                                // including the first
  std::chrono::milliseconds first_delay{5};                        // it doubles with each failure
  std::chrono::milliseconds delay_max = std::chrono::minutes{10};  // and then stays at this
};

}  // namespace posthorn
