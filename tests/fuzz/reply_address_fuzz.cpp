// The handle of a deferred reply, which a program may have taken from a message.
//
// Beyond not crashing, this must hold:
//   1. What is accepted is written the same way again.
//   2. Any address and correlation id of a valid size survive being written and read.
#include "mailbox/message/reply_address.hpp"

#include "tests/fuzz/invariant.hpp"

#include <cstddef>
#include <cstdint>
#include <string>

using posthorn::reply_address;
using posthorn::fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string text{reinterpret_cast<const char*>(data), size};
  const auto read = reply_address::parse(text);
  require(!read || read->text() == text, "a handle has one spelling");
  const reply_address made{'q' + text.substr(0, 254), text.substr(size / 2, 255), size % 2 == 0};
  require(reply_address::parse(made.text()) == made, "an address survives");
  return 0;
}
