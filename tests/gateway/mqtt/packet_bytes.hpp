// Writes MQTT packets for tests, without the encoders under test.
#pragma once

#include <string>
#include <string_view>

namespace packet_bytes {

// Converts pairs of hexadecimal digits. Text in single quotes becomes an MQTT string with its length.
inline std::string raw(std::string_view text) {
  std::string out;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '\'') {
      const auto size = text.find('\'', at + 1) - at - 1;
      out += {static_cast<char>(size >> 8U), static_cast<char>(size)};
      out += text.substr(at + 1, size);
      at += size + 1;
    } else if (text[at] != ' ') {
      out.push_back(static_cast<char>(std::stoi(std::string{text.substr(at++, 2)}, nullptr, 16)));
    }
  }
  return out;
}

// Like `raw`, and inserts the Remaining Length after the first byte.
inline std::string framed(std::string_view text) {
  auto out = raw(text);
  std::string length;
  auto size = out.size() - 1;
  for (; size >= 128; size /= 128) length.push_back(static_cast<char>(128 + size % 128));
  return out.insert(1, length + static_cast<char>(size));
}

}  // namespace packet_bytes
