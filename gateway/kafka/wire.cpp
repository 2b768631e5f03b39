#include "gateway/kafka/wire.hpp"

#include "gateway/kafka/messages.hpp"

#include <algorithm>
#include <cstring>

namespace posthorn::kafka {

namespace {

constexpr std::size_t string_size_max = INT16_MAX;

template <class Integer>
void transfer_integer(wire& w, Integer& value) {
  value = static_cast<Integer>(w.integer(static_cast<std::uint64_t>(value), sizeof(Integer)));
}

void transfer_content(wire& w, std::string& value, std::size_t size) {
  const auto content = w.raw(value, size);
  if (w.is_reading()) value = content;
}

}  // namespace

const api_info* find_api(std::int16_t key) noexcept {
  for (const auto& api : all_apis) {
    if (api.key == api_key{key}) return &api;
  }
  return nullptr;
}

wire wire::reader(std::string_view input, std::size_t elements_max) {
  wire made;
  made.input_ = input;
  made.elements_left_ = elements_max;
  return made;
}

wire wire::writer(std::string& output) {
  wire made;
  made.output_ = &output;
  return made;
}

void wire::fail(const char* why) noexcept {
  if (error_ == nullptr) error_ = why;
  input_ = {};
}

std::string_view wire::raw(std::string_view value, std::size_t size) {
  if (!is_reading()) {
    output_->append(value.substr(0, size));
    return value;
  }
  if (size > input_.size()) fail("it ends within a field");
  const auto taken = input_.substr(0, size);
  input_.remove_prefix(taken.size());
  return taken;
}

std::uint64_t wire::integer(std::uint64_t value, std::size_t size) {
  if (!is_reading()) {
    while (size-- != 0) output_->push_back(static_cast<char>(value >> (8 * size)));
    return value;
  }
  std::uint64_t found = 0;
  for (const char byte : raw({}, size)) found = found << 8U | static_cast<unsigned char>(byte);
  return found;
}

std::uint32_t wire::varint(std::uint32_t value) {
  if (!is_reading()) {
    auto rest = value;
    for (; rest >= 0x80; rest >>= 7U) integer(rest | 0x80U, 1);
    integer(rest, 1);
    return value;
  }
  std::uint64_t found = 0;
  for (unsigned shift = 0; shift < 32; shift += 7) {
    const auto byte = integer(0, 1);
    found |= (byte & 0x7fU) << shift;
    if (byte < 0x80 && found <= UINT32_MAX) return static_cast<std::uint32_t>(found);
  }
  fail("a varint has more than 32 bits");
  return 0;
}

error_code wire::code(error_code value) {
  if (!is_reading() && value != error_code::none &&
      std::find(codes_.begin(), codes_.end(), value) == codes_.end())
    codes_.push_back(value);
  return error_code{static_cast<std::int16_t>(integer(static_cast<std::uint64_t>(value), 2))};
}

std::optional<std::size_t> wire::length(std::optional<std::size_t> value, length_of what) {
  const bool is_string = what == length_of::string;
  auto number =
      value ? static_cast<std::int64_t>(is_string ? std::min(*value, string_size_max) : *value) : -1;
  if (is_flexible_) {
    number = std::int64_t{varint(static_cast<std::uint32_t>(number + 1))} - 1;
  } else if (is_string) {
    number = static_cast<std::int16_t>(integer(static_cast<std::uint64_t>(number), 2));
  } else {
    number = static_cast<std::int32_t>(integer(static_cast<std::uint64_t>(number), 4));
  }
  if (number == -1) return std::nullopt;
  const auto size = static_cast<std::size_t>(number);
  if (!is_reading()) return size;
  if (size > input_.size()) fail("a length is negative or exceeds the remaining bytes");
  if (is_string && size > string_size_max) fail("a string has more than 32,767 bytes");
  if (what == length_of::array && size > elements_left_) fail("its arrays have too many elements");
  if (error_ != nullptr) return std::nullopt;
  if (what == length_of::array) elements_left_ -= size;
  return size;
}

void wire::tags() { tags({}); }

std::string_view wire::tags(std::string_view first) {
  if (!is_flexible_) return {};
  auto count = varint(first.empty() ? 0 : 1);
  if (is_reading()) {
    if (count > elements_left_) fail("it has too many tagged fields");
    elements_left_ -= std::min<std::size_t>(count, elements_left_);
  }
  std::string_view found;
  for (; count != 0 && error_ == nullptr; --count) {
    const auto tag = varint(0);
    const auto value = raw(first, varint(static_cast<std::uint32_t>(first.size())));
    if (tag == 0) found = value;
  }
  return found;
}

void transfer(wire& w, bool& value) { transfer_integer(w, value); }
void transfer(wire& w, std::int8_t& value) { transfer_integer(w, value); }
void transfer(wire& w, std::int16_t& value) { transfer_integer(w, value); }
void transfer(wire& w, std::int32_t& value) { transfer_integer(w, value); }
void transfer(wire& w, std::int64_t& value) { transfer_integer(w, value); }
void transfer(wire& w, std::uint64_t& value) { transfer_integer(w, value); }
void transfer(wire& w, error_code& value) { value = w.code(value); }

void transfer(wire& w, uuid& value) {
  const auto content = w.raw({reinterpret_cast<const char*>(value.data()), value.size()}, value.size());
  if (w.is_reading() && !content.empty()) std::memcpy(value.data(), content.data(), value.size());
}

void transfer(wire& w, std::string& value) {
  transfer_content(w, value, w.length(value.size(), wire::length_of::string).value_or(0));
}

void transfer(wire& w, std::optional<std::string>& value, bool is_nullable) {
  if (!is_nullable) return transfer(w, value ? *value : value.emplace());
  if (const auto size =
          w.length(value ? std::optional{value->size()} : std::nullopt, wire::length_of::string))
    transfer_content(w, value ? *value : value.emplace(), *size);
}

void transfer_bytes(wire& w, std::string& value) {
  transfer_content(w, value, w.length(value.size(), wire::length_of::bytes).value_or(0));
}

void transfer(wire& w, record_pieces& value) {
  std::size_t size = 0;
  for (const auto piece : value.pieces) size += piece.size();
  size = w.length(size, wire::length_of::bytes).value_or(0);
  if (w.is_reading()) return value.pieces.assign(1, w.raw({}, size));
  for (const auto piece : value.pieces) w.raw(piece, piece.size());
}

// Null records mean the same as empty ones.
void transfer(wire& w, std::optional<record_pieces>& value, bool /*is_nullable*/) {
  transfer(w, value ? *value : value.emplace());
}

void transfer(wire& w, request_header& header) {
  auto key = static_cast<std::int16_t>(header.api != nullptr ? header.api->key : api_key{});
  transfer(w, key);
  transfer(w, header.version);
  transfer(w, header.correlation_id);
  header.api = find_api(key);
  if (header.api == nullptr) return w.fail("its API is not supported");
  if (!header.api->has(header.version)) {
    if (header.api->key != api_key::api_versions) return w.fail("its version is not supported");
    header.version = 0;
    header.is_unsupported = true;
    return;
  }
  transfer(w, header.client_id);  // This string is never compact.
  w.set_version(header.version, header.version >= header.api->first_flexible);
  w.tags();
}

void transfer_response_header(wire& w, const request_header& request) {
  w.integer(static_cast<std::uint32_t>(request.correlation_id), 4);
  w.set_version(request.version, request.version >= request.api->first_flexible);
  // A client has to read this response before it knows our versions.
  if (request.api->key != api_key::api_versions) w.tags();
}

std::size_t begin_frame(std::string& output) {
  output.append(frame_prefix_size, '\0');
  return output.size();
}

void end_frame(std::string& output, std::size_t start) {
  const auto size = output.size() - start;
  for (std::size_t i = 0; i < frame_prefix_size; ++i)
    output[start - 1 - i] = static_cast<char>(size >> (8 * i));
}

}  // namespace posthorn::kafka
