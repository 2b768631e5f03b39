#include "mailbox/kafka/compression.hpp"

#include "mailbox/message/field_table.hpp"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <memory>
#include <new>
#include <optional>
#include <span>

namespace posthorn::kafka {
namespace {

constexpr int gzip_window_bits = 15 + 16;
// Java's snappy stream begins with this and two version numbers. Blocks follow, each with its length.
constexpr std::string_view xerial_header{"\x82SNAPPY\0\0\0\0\1\0\0\0\1", 16};
constexpr std::size_t xerial_magic_size = 8;

error undecodable() { return corrupted("the records cannot be decompressed"); }
error larger_than(std::size_t size_max) {
  return overloaded("the decompressed records take more than " + std::to_string(size_max) + " bytes");
}

struct stream_step {
  std::size_t read = 0, written = 0;
  bool ends_frame = false;
};

// `step` decodes some input into a buffer, and returns nullopt if the input is malformed.
template <class Step>
result<std::string> decode_stream(std::string_view input, std::size_t size_max, const Step& step) {
  std::string out;
  for (std::size_t size = 0;;) {
    if (size == out.size()) out.resize(std::min(size_max + 1, std::max(size * 2, input.size() * 4 + 256)));
    const std::optional<stream_step> made = step(input, std::span{out}.subspan(size));
    if (!made) return undecodable();
    input.remove_prefix(made->read);
    size += made->written;
    if (size > size_max) return larger_than(size_max);
    if (made->ends_frame) {
      // Clients disagree on whether a second frame counts, so they would see different records.
      if (!input.empty()) return undecodable();
      out.resize(size);
      return out;
    }
    if (made->read == 0 && made->written == 0) return undecodable();
  }
}

void set_buffers(z_stream& stream, std::string_view from, std::span<char> to) {
  stream.next_in = reinterpret_cast<const Bytef*>(from.data());
  stream.avail_in = static_cast<uInt>(from.size());
  stream.next_out = reinterpret_cast<Bytef*>(to.data());
  stream.avail_out = static_cast<uInt>(to.size());
}

result<std::string> from_gzip(std::string_view input, std::size_t size_max) {
  z_stream stream{};
  if (inflateInit2(&stream, gzip_window_bits) != Z_OK) throw std::bad_alloc{};
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> guard{&stream, inflateEnd};
  return decode_stream(input, size_max,
                       [&](std::string_view from, std::span<char> to) -> std::optional<stream_step> {
                         set_buffers(stream, from, to);
                         const int status = inflate(&stream, Z_NO_FLUSH);
                         if (status != Z_OK && status != Z_STREAM_END) return std::nullopt;
                         return stream_step{from.size() - stream.avail_in, to.size() - stream.avail_out,
                                            status == Z_STREAM_END};
                       });
}

result<std::string> from_lz4(std::string_view input, std::size_t size_max) {
  LZ4F_dctx* context = nullptr;
  if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)) != 0) throw std::bad_alloc{};
  const std::unique_ptr<LZ4F_dctx, decltype(&LZ4F_freeDecompressionContext)> guard{
      context, LZ4F_freeDecompressionContext};
  return decode_stream(
      input, size_max, [&](std::string_view from, std::span<char> to) -> std::optional<stream_step> {
        auto read = from.size(), written = to.size();
        const auto status = LZ4F_decompress(context, to.data(), &written, from.data(), &read, nullptr);
        if (LZ4F_isError(status) != 0) return std::nullopt;
        return stream_step{read, written, status == 0};
      });
}

result<std::string> from_zstd(std::string_view input, std::size_t size_max) {
  const std::unique_ptr<ZSTD_DCtx, decltype(&ZSTD_freeDCtx)> context{ZSTD_createDCtx(), ZSTD_freeDCtx};
  if (!context) throw std::bad_alloc{};
  return decode_stream(input, size_max,
                       [&](std::string_view from, std::span<char> to) -> std::optional<stream_step> {
                         ZSTD_inBuffer in{from.data(), from.size(), 0};
                         ZSTD_outBuffer out{to.data(), to.size(), 0};
                         const auto status = ZSTD_decompressStream(context.get(), &out, &in);
                         if (ZSTD_isError(status) != 0) return std::nullopt;
                         return stream_step{in.pos, out.pos, status == 0};
                       });
}

result<void> append_snappy_block(std::string_view block, std::size_t size_max, std::string& out) {
  std::size_t size = 0;
  if (snappy_uncompressed_length(block.data(), block.size(), &size) != SNAPPY_OK) return undecodable();
  const auto at = out.size();
  if (size > size_max - at) return larger_than(size_max);
  out.resize(at + size);
  if (snappy_uncompress(block.data(), block.size(), out.data() + at, &size) != SNAPPY_OK)
    return undecodable();
  return {};
}

result<std::string> from_snappy(std::string_view input, std::size_t size_max) {
  std::string out;
  if (input.size() < xerial_header.size() || !input.starts_with(xerial_header.substr(0, xerial_magic_size))) {
    if (const auto done = append_snappy_block(input, size_max, out); !done) return done.error();
    return out;
  }
  for (input.remove_prefix(xerial_header.size()); !input.empty();) {
    if (input.size() < 4) return undecodable();
    const std::size_t size = big_endian::load<std::uint32_t>(std::as_bytes(std::span{input}).data());
    if (size > input.size() - 4) return undecodable();
    if (const auto done = append_snappy_block(input.substr(4, size), size_max, out); !done)
      return done.error();
    input.remove_prefix(4 + size);
  }
  return out;
}

std::string to_gzip(std::string_view input) {
  z_stream stream{};
  if (deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, gzip_window_bits, 8, Z_DEFAULT_STRATEGY) !=
      Z_OK)
    throw std::bad_alloc{};
  const std::unique_ptr<z_stream, decltype(&deflateEnd)> guard{&stream, deflateEnd};
  std::string out(deflateBound(&stream, input.size()), '\0');
  set_buffers(stream, input, out);
  expects(deflate(&stream, Z_FINISH) == Z_STREAM_END, "the output fits its bound");
  out.resize(stream.total_out);
  return out;
}

std::string to_snappy(std::string_view input) {
  auto size = snappy_max_compressed_length(input.size());
  std::string out(size, '\0');
  expects(snappy_compress(input.data(), input.size(), out.data(), &size) == SNAPPY_OK,
          "the output fits its bound");
  out.resize(size);
  return out;
}

std::string to_lz4(std::string_view input) {
  LZ4F_preferences_t preferences{};
  preferences.frameInfo.blockMode = LZ4F_blockIndependent;  // Java reads no others.
  std::string out(LZ4F_compressFrameBound(input.size(), &preferences), '\0');
  const auto size = LZ4F_compressFrame(out.data(), out.size(), input.data(), input.size(), &preferences);
  if (LZ4F_isError(size) != 0) throw std::bad_alloc{};
  out.resize(size);
  return out;
}

std::string to_zstd(std::string_view input) {
  std::string out(ZSTD_compressBound(input.size()), '\0');
  const auto size = ZSTD_compress(out.data(), out.size(), input.data(), input.size(), ZSTD_CLEVEL_DEFAULT);
  if (ZSTD_isError(size) != 0) throw std::bad_alloc{};
  out.resize(size);
  return out;
}

}  // namespace

result<std::string> decompress(codec how, std::string_view input, std::size_t size_max) {
  switch (how) {
    case codec::none:
      if (input.size() > size_max) return larger_than(size_max);
      return std::string{input};
    case codec::gzip: return from_gzip(input, size_max);
    case codec::snappy: return from_snappy(input, size_max);
    case codec::lz4: return from_lz4(input, size_max);
    case codec::zstd: return from_zstd(input, size_max);
  }
  return undecodable();
}

std::string compress(codec how, std::string_view input) {
  switch (how) {
    case codec::none: break;
    case codec::gzip: return to_gzip(input);
    case codec::snappy: return to_snappy(input);
    case codec::lz4: return to_lz4(input);
    case codec::zstd: return to_zstd(input);
  }
  return std::string{input};
}

}  // namespace posthorn::kafka
