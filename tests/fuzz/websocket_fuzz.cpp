// WebSocket frames, and the request that precedes them. Frames must decode alike however the input is split.
#include "net/http/websocket_upgrade.hpp"
#include "net/websocket.hpp"

#include <algorithm>
#include <cstdlib>
#include <tuple>
#include <vector>

namespace {

auto decode_in_steps(std::span<const std::byte> input, std::size_t step, bool is_masked = true) {
  posthorn::net::websocket_decoder decoder{/*is_binary_only=*/false, is_masked};
  std::vector<std::byte> payload;
  while (!input.empty()) {
    // A chunk has its own allocation, so that the sanitizer sees an access behind it.
    std::vector<std::byte> chunk(input.data(), input.data() + std::min(step, input.size()));
    const auto size = decoder.decode(chunk);
    payload.insert(payload.end(), chunk.data(), chunk.data() + size);
    input = input.subspan(chunk.size());
  }
  return std::tuple{payload, decoder.status(), decoder.take_ping()};
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto input = std::as_bytes(std::span{data, size});
  const auto whole = decode_in_steps(input, size);
  if (whole != decode_in_steps(input, 1 + size % 13)) std::abort();
  if (decode_in_steps(input, size, false) != decode_in_steps(input, 1 + size % 13, false)) std::abort();
  if (std::get<2>(whole).value_or("").size() > 125) std::abort();
  if (const auto request =
          posthorn::http::parse_websocket_upgrade({reinterpret_cast<const char*>(data), size})) {
    (void)posthorn::http::is_loopback_origin(request->origin);
    const auto response = posthorn::http::websocket_acceptance(request->key, "");
    if (response.find("\r\n\r\n") != response.size() - 4) std::abort();
  }
  return 0;
}
