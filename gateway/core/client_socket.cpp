#include "gateway/core/client_socket.hpp"

#include "gateway/core/lingering_close.hpp"

namespace posthorn::gateway {

namespace {

// A buffer that is empty at a tick gives back what it has beyond this.
constexpr std::size_t idle_capacity_max = 4096;
constexpr std::size_t spare_capacity_max = std::size_t{4} << 20;

}  // namespace

void client_socket::begin_websocket(const std::string& response, bool is_binary_only) {
  out_ += response;
  out_complete_ = out_.size();
  websocket_ = std::make_unique<net::websocket_decoder>(is_binary_only);
}

client_socket::bytes client_socket::unwrap(std::span<std::byte> chunk) {
  const auto size = websocket_->decode(chunk);
  if (const auto ping = websocket_->take_ping()) {
    end_message(false);
    out_ += *ping;
    wrap(net::websocket_opcode::pong);
  }
  return chunk.first(size);
}

void client_socket::wrap(net::websocket_opcode opcode) {
  out_.insert(out_complete_, net::websocket_header(opcode, out_.size() - out_complete_));
  out_complete_ = out_.size();
}

void client_socket::write(boost::system::error_code& failed) {
  // The output of a slow client may never become empty.
  if (out_sent_ >= output_max && out_sent_ >= out_.size() - out_sent_) [[unlikely]] {
    out_.erase(0, out_sent_);
    out_complete_ -= std::exchange(out_sent_, 0);
  }
  while (out_sent_ < out_.size()) {
    const auto size = transport_.write_some(std::span{out_}.subspan(out_sent_), failed);
    if (failed) return;
    counted_.bytes_sent += size;
    ++counted_.writes;
    out_sent_ += size;
  }
  out_.clear();
  out_sent_ = out_complete_ = 0;
}

void client_socket::shrink() {
  if (out_.empty() && out_.capacity() > idle_capacity_max) out_.shrink_to_fit();
  if (input_.empty() && input_.capacity() > idle_capacity_max) input_.shrink_to_fit();
}

void client_socket::release_buffers(std::string& spare) noexcept {
  if (input_.empty()) std::string{}.swap(input_);
  if (!out_.empty()) return;
  if (out_.capacity() > spare.capacity() && out_.capacity() <= spare_capacity_max) out_.swap(spare);
  std::string{}.swap(out_);
}

void client_socket::linger(io_worker& worker, std::chrono::milliseconds timeout) {
  timer_.cancel();
  if (websocket_) {
    constexpr std::string_view normal_closure = "\x03\xe8", protocol_error = "\x03\xea";  // 1000 and 1002
    end_message(false);
    out_ +=
        websocket_->status() == net::websocket_decoder::state::malformed ? protocol_error : normal_closure;
    wrap(net::websocket_opcode::close);
  }
  // The lingering close may be over its limit, and then writes nothing.
  end_message(false);
  boost::system::error_code ignored;
  write(ignored);
  out_complete_ = 0;
  lingering_close::begin(worker, std::move(transport_), std::exchange(out_, {}), std::exchange(out_sent_, 0),
                         timeout);
}

}  // namespace posthorn::gateway
