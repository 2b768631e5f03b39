#include "persist/lmdb/crash_record.hpp"

#include "base/cipher.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <cstring>
#include <fstream>
#include <system_error>
#include <type_traits>
#include <utility>

namespace posthorn {

namespace {

static_assert(std::is_trivially_copyable_v<crash_record> && alignof(crash_record) == 1,
              "a record has no padding, and is the same on every machine");

std::uint64_t crash_checksum(const crash_record& record) noexcept {
  return XXH3_64bits(&record, sizeof record - sizeof record.checksum);
}

}  // namespace

std::span<const std::byte> crash_record::seal() noexcept {
  checksum = crash_checksum(*this);
  return std::as_bytes(std::span{this, 1});
}

std::uint64_t fingerprint_of(std::string_view receiver, const envelope& message,
                             const data_key* key) noexcept {
  std::uint64_t hash = XXH3_64bits(receiver.data(), receiver.size());
  for (const auto part : {message.properties(), message.body()})
    hash = XXH3_64bits_withSeed(part.data(), part.size(), hash);
  if (key == nullptr) return hash;
  const auto keyed =
      key->hash(content_kind::failure_reason, {reinterpret_cast<const char*>(&hash), sizeof hash});
  std::memcpy(&hash, keyed.data(), sizeof hash);
  return hash;
}

std::vector<crash_record> decode_crash_records(std::span<const std::byte> bytes) {
  std::vector<crash_record> out;
  for (; bytes.size() >= sizeof(crash_record); bytes = bytes.subspan(sizeof(crash_record))) {
    crash_record one;
    std::memcpy(&one, bytes.data(), sizeof one);
    if (one.checksum == crash_checksum(one) && one.state <= crash_record::outcome::resolved)
      out.push_back(one);
  }
  return out;
}

std::vector<std::byte> encode_crash_records(std::vector<crash_record> records) {
  for (auto& one : records) one.seal();
  const auto bytes = std::as_bytes(std::span{records});
  return {bytes.begin(), bytes.end()};
}

std::vector<crash_record> read_crash_records(const std::filesystem::path& file, std::size_t count_max) {
  std::ifstream in{file, std::ios::binary};
  if (!in) return {};
  std::vector<char> bytes(count_max * sizeof(crash_record));
  in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  return decode_crash_records(std::as_bytes(std::span{bytes}).first(static_cast<std::size_t>(in.gcount())));
}

result<void> write_crash_records(const std::filesystem::path& file, std::vector<crash_record> records) {
  std::error_code failed;
  if (records.empty()) {
    std::filesystem::remove(file, failed);
  } else {
    const auto bytes = encode_crash_records(std::move(records));
    const std::filesystem::path next = file.string() + ".new";
    std::ofstream out{next, std::ios::binary};
    using std::filesystem::perms;
    std::error_code ignored;
    std::filesystem::permissions(next, perms::owner_read | perms::owner_write, ignored);
    out.write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
    out.close();
    if (!out) return overloaded("cannot write " + next.string());
    std::filesystem::rename(next, file, failed);
  }
  if (failed) return overloaded("cannot replace " + file.string() + ": " + failed.message());
  return {};
}

}  // namespace posthorn
