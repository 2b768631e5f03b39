#include "client/saved_stream.hpp"

#include "base/saved_text.hpp"

#include <array>
#include <cerrno>
#include <istream>
#include <optional>
#include <system_error>

namespace posthorn {

result<void> read_saved_text(std::istream& in, const std::string& name,
                             const std::function<result<void>(std::string_view)>& take) {
  std::optional<bool> is_converted;
  std::string whole;
  for (std::array<char, 65536> buffer{}; in;) {
    in.read(buffer.data(), buffer.size());
    const std::string_view piece{buffer.data(), static_cast<std::size_t>(in.gcount())};
    if (!is_converted) is_converted = needs_conversion(piece);
    if (*is_converted) {
      whole += piece;
    } else if (auto taken = take(piece); !taken) {
      return taken;
    }
  }
  const int code = errno;
  if (!in.eof() || in.bad())
    return refused("cannot read " + name + ": " + std::generic_category().message(code));
  if (whole.empty()) return {};
  const auto text = saved_text(whole);
  return text ? take(*text) : with_context("cannot read " + name + ": ", text.error());
}

}  // namespace posthorn
