#include "gateway/core/first_octets.hpp"

#include "net/proxy_protocol.hpp"

#include <string_view>

namespace posthorn::gateway {

namespace {

struct beginning {
  std::string_view octets;
  spoken what;
};

// None of these texts is the beginning of another.
constexpr beginning beginnings[] = {
    {{"AMQP\0\1\0\0", 8}, spoken::amqp10},
    {{"AMQP\2\1\0\0", 8}, spoken::amqp10},
    {{"AMQP\3\1\0\0", 8}, spoken::amqp10},
    // A record of TLS that carries a handshake, of whatever minor version: those of before 1.0 are refused by name later.
    {"\x16\x03", spoken::tls},
    {amqp091::proxy_line_begin, spoken::proxy},
    {amqp091::proxy_block_begin, spoken::proxy},
    {"\x10", spoken::mqtt},
    {"CONNECT\n", spoken::stomp},
    {"CONNECT\r\n", spoken::stomp},
    {"STOMP\n", spoken::stomp},
    {"STOMP\r\n", spoken::stomp},
    {"GET ", spoken::http},
    {"HEAD ", spoken::http},
    {"POST ", spoken::http},
    {"PUT ", spoken::http},
    {"DELETE ", spoken::http},
    {"OPTIONS ", spoken::http},
    {"PATCH ", spoken::http},
};

}  // namespace

spoken recognise(std::span<const std::byte> first) noexcept {
  const std::string_view text{reinterpret_cast<const char*>(first.data()), first.size()};
  bool may_become = false;
  for (const auto& [octets, what] : beginnings) {
    if (text.starts_with(octets)) return what;
    if (octets.starts_with(text)) may_become = true;
  }
  if (may_become) return spoken::incomplete;
  // The AMQP 0-9-1 connection checks the rest of its header.
  return text.starts_with('A') ? spoken::amqp : spoken::unknown;
}

}  // namespace posthorn::gateway
