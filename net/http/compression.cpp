#include "net/http/compression.hpp"

#include "base/letter_case.hpp"

#include <boost/beast/zlib/deflate_stream.hpp>
#include <boost/beast/zlib/inflate_stream.hpp>
#include <boost/crc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace posthorn::http {
namespace {

namespace zlib = boost::beast::zlib;

// Below, a packet is a packet.
constexpr std::size_t size_min = 1024;
// Lists have the same words again and again: the fastest way makes them as small as the best, but for a tenth.
constexpr int level = 1, window_bits = 15, memory_level = 8;

// The text up to the separator, which is taken away with it.
std::string_view next_part(std::string_view& text, char separator) {
  const auto end = std::min(text.find(separator), text.size());
  const auto part = trimmed(text.substr(0, end));
  text.remove_prefix(std::min(end + 1, text.size()));
  return part;
}

// "q=0", "q=0.000"
bool refuses(std::string_view quality) {
  return quality.starts_with("q=0") && quality.find_first_not_of("0.", 2) == std::string_view::npos;
}

void append_little_endian(std::string& to, std::uint32_t number) {
  for (int shift = 0; shift < 32; shift += 8) to += static_cast<char>((number >> shift) & 0xffU);
}

}  // namespace

bool accepts_gzip(std::string_view header) {
  bool takes_all = false;
  while (!header.empty()) {
    auto part = next_part(header, ',');
    const auto coding = next_part(part, ';');
    const bool takes = !refuses(trimmed(part));
    if (is_same(coding, "gzip") || is_same(coding, "x-gzip")) return takes;
    if (coding == "*") takes_all = takes;
  }
  return takes_all;
}

std::string gzipped(std::string_view text) {
  constexpr std::string_view head{"\x1f\x8b\x08\0\0\0\0\0\0\xff", 10};
  zlib::deflate_stream stream;
  stream.reset(level, window_bits, memory_level, zlib::Strategy::normal);
  std::string out{head};
  out.resize(head.size() + stream.upper_bound(text.size()));
  zlib::z_params parameters;
  parameters.next_in = text.data();
  parameters.avail_in = text.size();
  parameters.next_out = out.data() + head.size();
  parameters.avail_out = out.size() - head.size();
  boost::beast::error_code ended;  // end_of_stream: the room is enough for any text
  stream.write(parameters, zlib::Flush::finish, ended);
  out.resize(head.size() + parameters.total_out);
  boost::crc_32_type sum;
  sum.process_bytes(text.data(), text.size());
  append_little_endian(out, sum.checksum());
  append_little_endian(out, static_cast<std::uint32_t>(text.size()));
  return out;
}

std::optional<std::string> gunzipped(std::string_view packed) {
  constexpr std::size_t head_size = 10, tail_size = 8;
  if (packed.size() < head_size + tail_size || !packed.starts_with({"\x1f\x8b\x08\0", 4}))
    return std::nullopt;
  std::size_t size = 0;  // The last four bytes store it, little-endian.
  for (std::size_t i = 1; i <= 4; ++i)
    size = size << 8U | static_cast<unsigned char>(packed[packed.size() - i]);
  std::string out(size, '\0');
  zlib::inflate_stream stream;
  zlib::z_params parameters;
  parameters.next_in = packed.data() + head_size;
  parameters.avail_in = packed.size() - head_size;
  parameters.next_out = out.data();
  parameters.avail_out = out.size();
  boost::beast::error_code ended;  // The size of the output shows whether it has failed.
  stream.write(parameters, zlib::Flush::finish, ended);
  if (parameters.total_out != size) return std::nullopt;
  return out;
}

void compress(response& answer, std::string_view accepted) {
  if (answer.body.size() < size_min || !accepts_gzip(accepted)) return;
  const bool is_encoded = std::any_of(answer.headers.begin(), answer.headers.end(),
                                      [](const auto& header) { return header.first == "Content-Encoding"; });
  if (is_encoded) return;
  answer.body = gzipped(answer.body);
  answer.headers.emplace_back("Content-Encoding", "gzip");
}

}  // namespace posthorn::http
