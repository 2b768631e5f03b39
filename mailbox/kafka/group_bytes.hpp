// Big-endian numbers and strings with a length, as in the payloads and the records of consumer groups.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn::kafka {

// After a read beyond the end, `is_good` is false and every read returns zero or nothing.
class group_bytes_reader {
public:
  explicit group_bytes_reader(std::string_view bytes) noexcept : rest_{bytes} {}

  [[nodiscard]] bool is_good() const noexcept { return is_good_; }
  [[nodiscard]] bool is_done() const noexcept { return is_good_ && rest_.empty(); }

  std::string_view bytes(std::size_t size) noexcept {
    is_good_ = is_good_ && size <= rest_.size();
    if (!is_good_) return {};
    const auto out = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return out;
  }
  template <class Number>
  Number number() noexcept {
    std::uint64_t out = 0;
    for (const char one : bytes(sizeof(Number))) out = out << 8U | static_cast<unsigned char>(one);
    return static_cast<Number>(out);
  }
  template <class Length = std::uint32_t>
  std::string_view string() noexcept {
    return bytes(number<Length>());
  }

private:
  std::string_view rest_;
  bool is_good_ = true;
};

struct group_bytes_writer {
  template <class Number>
  void number(Number value) {
    for (auto left = sizeof(Number); left-- > 0;)
      bytes.push_back(static_cast<char>(static_cast<std::uint64_t>(value) >> (8 * left)));
  }
  void string(std::string_view value) {
    number(static_cast<std::uint32_t>(value.size()));
    bytes += value;
  }

  std::string bytes{};
};

}  // namespace posthorn::kafka
