// Keys for tests of encrypted records.
#pragma once

#include "base/key_ring.hpp"
#include "base/master_keys.hpp"
#include "base/wrapped_key.hpp"

#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

// Returns one master key for each hexadecimal digit, which the key repeats.
inline master_keys test_master_keys(std::string_view digits) {
  master_keys out;
  for (const char digit : digits) out.add(std::string(64, digit)).value();
  return out;
}

// Returns a ring with a new key for each of the virtual hosts.
inline std::shared_ptr<key_ring> test_key_ring(std::initializer_list<std::string_view> vhosts) {
  auto ring = std::make_shared<key_ring>();
  ring->set_masters(test_master_keys("a")).value();
  for (const auto vhost : vhosts)
    ring->put(vhost, ring->generate(ring->masters()->ids().front()).value()).value();
  return ring;
}

}  // namespace posthorn
