#include "mailbox/message/amqp10_value.hpp"

#include "mailbox/message/amqp10_fields.hpp"

#include <boost/algorithm/hex.hpp>
#include <catch2/catch_test_macros.hpp>

namespace amqp10_value_test {

using namespace posthorn;
using namespace posthorn::amqp10;

std::string raw(std::string digits) {
  std::erase(digits, ' ');
  return boost::algorithm::unhex(digits);
}

bool is_valid(std::string_view encoded) { return value::read(encoded) && encoded.empty(); }

TEST_CASE("AMQP 1.0 values are written in their shortest encoding", "[amqp10]") {
  std::string out;
  writer{out}.uint32(0).uint32(255).uint32(256).uint64(0).int32(-128).int32(128).int64(-1).symbol("a");
  CHECK(out == raw("43 52ff 7000000100 44 5480 7100000080 55ff a30161"));
  writer{out.erase()}.composite(descriptor::end, [](writer& w) { w.null(); });
  writer{out}.composite(descriptor::end, [](writer& w) { w.null().described("a").null().null(); });
  CHECK(out == raw("005317 45  005317 c00702 40 00a3016140"));
  for (std::size_t size = 250; size < 260; ++size) {
    const std::string text(size, 'x');
    writer{out.erase()}.list([&](writer& w) { w.string(text); });
    CHECK((is_valid(out) && value::of(out).at(0).as_text() == text));
    CHECK(out.starts_with(size <= 252 ? '\xc0' : '\xd0'));
    writer{out.erase()}.symbol_array(std::array<std::string_view, 2>{"", text});
    CHECK((is_valid(out) && value::of(out).at(1).as_text() == text));
  }
}

TEST_CASE("AMQP 1.0 numbers and descriptors are read in every encoding", "[amqp10]") {
  for (const auto* digits : {"51fe", "61fffe", "54fe", "71fffffffe", "55fe", "81fffffffffffffffe"}) {
    CHECK(value::of(raw(digits)).as_integer() == -2);
    CHECK(!value::of(raw(digits)).as_unsigned());
  }
  CHECK(!value::of(raw("808000000000000000")).as_integer());
  for (const auto& name : {raw("5324"), raw("800000000000000024"), raw("a312") + "amqp:accepted:list"})
    CHECK(value::of('\0' + name + '\x45').described_as() == descriptor::accepted);
  CHECK(value::of(raw("005377 005331 45")).inner().described_as() == descriptor::declare);
  CHECK(value::of(raw("e00702 005301 50 07 08")).at(1).encoded() == raw("005301 50 08"));
}

TEST_CASE("malformed AMQP 1.0 values are rejected", "[amqp10]") {
  const auto whole = raw("005374 c10a02 a10161 e00402 50 0102");
  REQUIRE(is_valid(whole));
  for (std::size_t size = 0; size < whole.size(); ++size) CHECK(!is_valid(whole.substr(0, size)));
  for (const auto* digits : {"46", "ff", "c000", "c00102", "c003014040", "c1020140", "c00201ff", "b0ffffffff",
                             "e00101", "e003014000", "0000404040", "00c0010040", "d000000005 ffffffff 40",
                             "f000000005 ffffffff 40", "f000000005 00000100 45"}) {
    INFO(digits);
    CHECK(!is_valid(raw(digits)));
  }
  CHECK(is_valid(raw("e002ff41")));
}

TEST_CASE("nesting and conversion of AMQP 1.0 values are bounded", "[amqp10]") {
  std::string nested = raw("40"), described = nested;
  for (std::size_t depth = 1; depth <= nesting_max + 1; ++depth) {
    const auto inner = std::exchange(nested, {});
    writer{nested}.list([&](writer& w) { w.copy(value::of(inner)); });
    CHECK(is_valid(nested) == (depth <= nesting_max));
    CHECK(is_valid(described.insert(0, raw("0044"))) == (depth <= nesting_max));
  }
  std::string arrays;
  writer{arrays}.list([](writer& w) {
    for (int count = 0; count < 1000; ++count) w.copy(value::of(raw("e002ff40")));
  });
  CHECK(as_array(*to_field(value::of(arrays)))->size() == converted_value_count_max / 256);
}

TEST_CASE("a field table keeps its types through AMQP 1.0", "[amqp10]") {
  field_table table{
      {"t", field_value::of_bool(true)},
      {"f", {'f', 1.5F}},
      {"x", field_value::of_bytes("a")},
      {"A", field_value::of_array({field_value::of_string("a"), field_value::of_double(2), {}})}};
  for (const char type : std::string_view{"bBsuIilT"}) table.add({type}, {type, std::int64_t{100}});
  table.add("F", field_value::of_table(table));
  std::string out;
  writer values{out};
  write_table(values, table);
  CHECK((to_table(value::of(out)) == table));
  CHECK(uuid_of_urn("urn:uuid:00112233-4455-6677-8899-aabbccddeeff") ==
        raw("00112233445566778899aabbccddeeff"));
  CHECK(!uuid_of_urn("urn:uuid:001122334455-6677-8899-aabb-ccddeeff"));
}

}  // namespace amqp10_value_test
