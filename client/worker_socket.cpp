#include "client/worker_socket.hpp"

#include "base/base64.hpp"
#include "base/readable_text.hpp"

#include <openssl/rand.h>

#include <algorithm>

namespace posthorn::workers {

namespace {

template <std::size_t Size>
std::array<unsigned char, Size> websocket_nonce() {
  std::array<unsigned char, Size> out{};
  expects(RAND_bytes(out.data(), Size) == 1, "the system has random bytes");
  return out;
}

bool is_from_supported_node(const fields& welcome) {
  const auto* const features = welcome.raw().if_contains("features");
  const auto is_required = [](const boost::json::value& one) {
    return one.is_string() && one.get_string() == release_0_5_feature;
  };
  return features != nullptr && features->is_array() &&
         std::ranges::any_of(features->get_array(), is_required);
}

}  // namespace

result<void> worker_socket::open(const node_url& url, const amqp_address& address) {
  if (const auto connected = connect(address, "ws"); !connected)
    return error{errc::unreachable, connected.error().text};
  return upgrade(url);
}

result<void> worker_socket::upgrade(const node_url& url) {
  constexpr std::size_t response_size_max = 16 << 10, shown_size_max = 100;
  constexpr std::string_view header_end = "\r\n\r\n";
  const auto key = websocket_nonce<16>();
  const auto started_at = std::chrono::steady_clock::now();
  auto done = send("GET " + url.path + " HTTP/1.1\r\nHost: " + url.authority() +
                   "\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                   "Sec-WebSocket-Protocol: posthorn.v1\r\nSec-WebSocket-Key: " +
                   base64_of(std::string{key.begin(), key.end()}) + std::string{header_end});
  while (done && unread().find(header_end) == std::string_view::npos && unread().size() < response_size_max)
    done = await("a WebSocket", started_at);
  if (!done) return done;
  const auto response = unread();
  const auto end = response.find(header_end);
  if (end == std::string_view::npos || !response.starts_with("HTTP/1.1 101") ||
      response.find("posthorn.v1") > end) {
    return error{errc::unreachable,
                 "it accepts no workers (" +
                     one_line(response.substr(0, std::min(response.find('\r'), shown_size_max))) +
                     "): use the AMQP port of a node"};
  }
  mark_read(end + header_end.size());
  return {};
}

void worker_socket::add(net::websocket_opcode opcode, std::string_view payload) {
  net::append_masked_frame(output_, opcode, payload, websocket_nonce<4>());
}

result<void> worker_socket::flush() {
  auto rest = std::string_view{output_}.substr(sent_);
  if (auto sent = send_some(rest); !sent) return sent;
  if (rest.empty()) output_.clear();
  sent_ = output_.size() - rest.size();
  if (const auto ping = has_output() ? std::nullopt : decoder_.take_ping())
    add(net::websocket_opcode::pong, *ping);
  return {};
}

result<std::vector<item>> worker_socket::take_items() {
  const auto decoded = input_.size();
  input_ += unread();
  mark_read(unread().size());
  input_.resize(decoded + decoder_.decode(std::as_writable_bytes(std::span{input_}).subspan(decoded)));
  std::vector<item> out;
  std::size_t at = 0;
  while (true) {
    const auto size = reader_.read(std::string_view{input_}.substr(at));
    if (!size) return error{errc::unreachable, size.error().text};
    if (*size == 0) break;
    at += *size;
    for (auto& one : reader_.take()) {
      const fields head{one};
      if (head.text("t") == "error") {
        is_login_refused_ = head.text("text").starts_with("the login was refused");
        return error{head.flag("retry") ? errc::unreachable : errc::refused, one_line(head.text("text"))};
      }
      if (head.text("t") == "welcome" && !is_from_supported_node(head))
        return refused("the node is older than 0.5.0: upgrade posthornd");
      out.push_back(std::move(one));
    }
  }
  input_.erase(0, at);
  if (decoder_.status() != net::websocket_decoder::state::open) return gone("the WebSocket has ended");
  return out;
}

result<void> worker_socket::discard_input() {
  const auto items = take_items();
  return items ? result<void>{} : items.error();
}

// Closing a socket with unread input could discard the last results, so the node closes first.
result<void> worker_socket::close() {
  add(net::websocket_opcode::close, {});
  const auto started_at = std::chrono::steady_clock::now();
  auto done = send(std::string_view{output_}.substr(sent_));
  while (done && discard_input()) done = await("its close", started_at);
  return done;
}

}  // namespace posthorn::workers
