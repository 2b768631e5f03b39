#include "mailbox/kafka/record_batch.hpp"

#include "mailbox/kafka/crc32c.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

namespace posthorn::kafka::batch_tests {

error_code verdict_on(const envelope_ptr& batch, const topic_settings& topic = {}) {
  const auto checked = check_batch(batch, topic, 0);
  return std::holds_alternative<failure>(checked) ? std::get<failure>(checked).code : error_code::none;
}

TEST_CASE("CRC32C has its check value, and is the same by instruction and by table") {
  const std::string text = "123456789 and enough for several words";
  const auto all = std::as_bytes(std::span{text});
  CHECK(crc32c(all.first(9)) == 0xE3069283);
  for (std::size_t skipped = 0; skipped <= all.size(); ++skipped)
    CHECK(crc32c(all.subspan(skipped)) == crc32c_by_table(all.subspan(skipped)));
}

TEST_CASE("decompression stops at its limit, and refuses truncated and extended input") {
  const auto how = GENERATE(codec::gzip, codec::snappy, codec::lz4, codec::zstd);
  const std::string plain(300'000, 'a');
  const auto packed = compress(how, plain);
  CHECK((decompress(how, packed, plain.size()).value() == plain));
  CHECK(decompress(how, packed, plain.size() - 1).error().code == errc::overloaded);
  CHECK(decompress(how, packed.substr(0, packed.size() - 1), plain.size()).error().code == errc::corrupted);
  CHECK(decompress(how, packed + packed, 3 * plain.size()).error().code == errc::corrupted);
}

TEST_CASE("a produced batch is checked, and gets the right maximum timestamp") {
  std::string records;
  append_record(records, 0, 7, "key", std::string(1000, 'v'));
  append_record(records, 1, -3, {}, {});
  batch_header header{.attributes = static_cast<std::uint16_t>(codec::lz4),
                      .last_offset_delta = 1,
                      .base_timestamp = 100,
                      .count = 2};
  const auto batch = make_batch(header, records);

  const auto corrected = std::get<envelope_ptr>(check_batch(batch, {}, 0));
  CHECK(header_of(corrected->body()).timestamp_max == 107);
  CHECK(std::get<envelope_ptr>(check_batch(corrected, {}, 0)) == corrected);
  const auto stamped = std::get<envelope_ptr>(check_batch(batch, {.uses_log_append_time = true}, 555));
  CHECK(record_reader::open(stamped)->next()->timestamp == 555);
  CHECK_FALSE(std::get<envelope_ptr>(check_batch(batch, {}, 0, 500)));

  CHECK(verdict_on(batch, {.compacts = true}) == error_code::invalid_record);
  CHECK(verdict_on(batch, {.max_message_bytes = 70}) == error_code::message_too_large);
  CHECK(verdict_on(make_batch(header, records + '\0')) == error_code::invalid_record);
  for (std::size_t size = 0; size < records.size(); ++size)
    REQUIRE(verdict_on(make_batch(header, records.substr(0, size))) == error_code::invalid_record);
  header.base_timestamp = INT64_MAX;
  CHECK(verdict_on(make_batch(header, records)) == error_code::invalid_record);
}

}  // namespace posthorn::kafka::batch_tests
