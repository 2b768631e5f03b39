// Names of queues and consumers, as clients give them or have them given.
#pragma once

#include <random>
#include <string>
#include <string_view>

namespace posthorn::gateway {

// CR and LF are stripped from names [amqp 9].
inline std::string clean(std::string_view name) {
  std::string out{name};
  std::erase_if(out, [](char c) { return c == '\r' || c == '\n'; });
  return out;
}

// A name that nobody has: 128 random bits in 22 characters.
inline std::string generated(std::string_view prefix) {
  static constexpr char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  thread_local std::mt19937_64 random{std::random_device{}()};
  std::string out{prefix};
  for (int i = 0; i < 22; ++i) out += letters[random() & 63];
  return out;
}

}  // namespace posthorn::gateway
