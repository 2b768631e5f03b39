#include "gateway/amqp10/frame.hpp"

#include "mailbox/message/field_table.hpp"

namespace posthorn::amqp10 {

result<frame> read_frame(std::string_view input, std::size_t size_max) {
  if (input.size() < frame_header_size) return frame{};
  const auto* const header = bytes_of(input).data();
  const std::size_t size = big_endian::load<std::uint32_t>(header);
  const auto body_offset = 4 * std::to_integer<std::size_t>(header[4]);
  const auto type = static_cast<frame_type>(header[5]);
  if (size > size_max)
    return refused("a frame has " + std::to_string(size) + " bytes, and the limit is " +
                   std::to_string(size_max));
  if (body_offset < frame_header_size || body_offset > size)
    return refused("a frame of " + std::to_string(size) + " bytes cannot have its body at offset " +
                   std::to_string(body_offset));
  if (type > frame_type::sasl) return refused("unknown frame type " + std::to_string(static_cast<int>(type)));
  if (input.size() < size) return frame{};
  return frame{size, type, big_endian::load<std::uint16_t>(header + 6),
               input.substr(body_offset, size - body_offset)};
}

std::size_t start_frame(std::string& out, frame_type type, std::uint16_t channel) {
  char header[frame_header_size] = {0, 0, 0, 0, frame_header_size / 4, static_cast<char>(type)};
  big_endian::store(header + 6, channel);
  return out.append(header, frame_header_size).size() - frame_header_size;
}

void finish_frame(std::string& out, std::size_t start) {
  expects(start + frame_header_size <= out.size(), "a frame is started before it is finished");
  big_endian::store(&out[start], static_cast<std::uint32_t>(out.size() - start));
}

}  // namespace posthorn::amqp10
