#include "net/websocket.hpp"

#include <algorithm>

namespace posthorn::net {

namespace {

constexpr unsigned final_bit = 0x80, reserved_bits = 0x70, masked_bit = 0x80, length_bits = 0x7f;
constexpr unsigned short_length_max = 125, two_byte_length = 126, eight_byte_length = 127;
constexpr unsigned mask_size = 4;

}  // namespace

std::string websocket_header(websocket_opcode opcode, std::uint64_t payload_size) {
  std::string out(1, static_cast<char>(final_bit | static_cast<unsigned>(opcode)));
  unsigned length_size = 1;
  if (payload_size > short_length_max) {
    length_size = payload_size <= UINT16_MAX ? 2 : 8;
    out += static_cast<char>(length_size == 2 ? two_byte_length : eight_byte_length);
  }
  while (length_size-- != 0) out += static_cast<char>(payload_size >> (8 * length_size));
  return out;
}

void append_masked_frame(std::string& to, websocket_opcode opcode, std::string_view payload,
                         std::array<unsigned char, mask_size> mask) {
  auto header = websocket_header(opcode, payload.size());
  header[1] = static_cast<char>(static_cast<unsigned char>(header[1]) | masked_bit);
  to.append(header).append(mask.begin(), mask.end()).append(payload);
  auto* const bytes = reinterpret_cast<unsigned char*>(to.data() + to.size() - payload.size());
  for (std::size_t i = 0; i < payload.size(); ++i) bytes[i] ^= mask[i % mask_size];
}

std::size_t websocket_decoder::decode(std::span<std::byte> chunk) {
  std::size_t read = 0, written = 0;
  while (read < chunk.size() && state_ == state::open) {
    if (payload_left_ == 0) {
      on_header_byte(std::to_integer<std::uint8_t>(chunk[read++]));
      continue;
    }
    const auto size = std::min<std::size_t>(payload_left_, chunk.size() - read);
    std::array<std::byte, mask_size> mask{};
    for (unsigned i = 0; is_masked_ && i < mask_size; ++i)
      mask[i] = std::byte{header_[header_size_ - mask_size + (mask_index_ + i) % mask_size]};
    for (std::size_t i = 0; i < size; ++i) chunk[written + i] = chunk[read + i] ^ mask[i % mask_size];
    if (is_control()) {
      control_.append(reinterpret_cast<const char*>(chunk.data()) + written, size);
    } else {
      written += size;
    }
    read += size;
    mask_index_ = static_cast<std::uint8_t>((mask_index_ + size) % mask_size);
    payload_left_ -= size;
    if (payload_left_ == 0) end_frame();
  }
  return written;
}

bool websocket_decoder::is_start_valid() const noexcept {
  if ((header_[0] & reserved_bits) != 0 || ((header_[1] & masked_bit) != 0) != is_masked_) return false;
  switch (opcode()) {
    case websocket_opcode::continuation: return is_in_message_;
    case websocket_opcode::text: return !is_in_message_ && !is_binary_only_;
    case websocket_opcode::binary: return !is_in_message_;
    case websocket_opcode::close:
    case websocket_opcode::ping:
    case websocket_opcode::pong:
      return (header_[0] & final_bit) != 0 && (header_[1] & length_bits) <= short_length_max;
  }
  return false;
}

void websocket_decoder::on_header_byte(std::uint8_t next) {
  header_[header_size_++] = next;
  if (header_size_ < 2) return;
  if (header_size_ == 2 && !is_start_valid()) state_ = state::malformed;
  const unsigned length = header_[1] & length_bits;
  const unsigned length_size = length == eight_byte_length ? 8 : length == two_byte_length ? 2 : 0;
  if (header_size_ < 2 + length_size + (is_masked_ ? mask_size : 0)) return;
  payload_left_ = length_size == 0 ? length : 0;
  for (unsigned i = 0; i < length_size; ++i) payload_left_ = payload_left_ << 8U | header_[2 + i];
  if (payload_left_ > INT64_MAX) state_ = state::malformed;
  if (payload_left_ == 0) end_frame();
}

void websocket_decoder::end_frame() {
  if (!is_control()) is_in_message_ = (header_[0] & final_bit) == 0;
  if (opcode() == websocket_opcode::ping) ping_ = control_;
  // The payload of a close frame is empty, or starts with a status code of two bytes.
  if (opcode() == websocket_opcode::close) state_ = control_.size() == 1 ? state::malformed : state::closed;
  control_.clear();
  header_size_ = mask_index_ = 0;
}

}  // namespace posthorn::net
