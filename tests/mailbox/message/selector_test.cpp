#include "mailbox/message/selector.hpp"

#include "mailbox/message/properties.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace selector_test {

using namespace posthorn;

bool matches(const std::string& text) {
  basic_properties given;
  given.headers = field_table{{"n", field_value::of_int(7)},
                              {"real", field_value::of_double(2.5)},
                              {"fixed", {'D', decimal{1, 15}}},
                              {"yes", field_value::of_bool(true)},
                              {"word", field_value::of_string("it's 5%\\ü")},
                              {"digits", field_value::of_string("10")},
                              {"flag", field_value::of_string("false")},
                              {"x-a", field_value::of_string("abcabd")},
                              {"list", field_value::of_array({})},
                              {"long", field_value::of_string(std::string(10'000, 'a'))}};
  given.type = "order";
  given.message_id = "m";
  given.correlation_id = "c";
  given.delivery_mode = 2;
  given.timestamp = 12;
  std::string encoded;
  encode_properties(given, encoded);
  return message_selector::parse(text).value()->matches(std::as_bytes(std::span{encoded}));
}

void check_all(const std::string& expected, std::initializer_list<std::string> texts) {
  for (const auto& text : texts) {
    CAPTURE(text);
    CHECK((matches(text) ? "true" : matches("NOT (" + text + ")") ? "false" : "unknown") == expected);
  }
}

std::string repeated(const std::string& text, int count) {
  std::string out;
  while (count-- > 0) out += text;
  return out;
}

TEST_CASE("a selector compares and calculates with JMS's precedence", "[selector]") {
  check_all("true", {"n = 7",
                     "n<>8",
                     "n >= 7.0",
                     "n < 1e+1",
                     "n = 0x7",
                     "n + 1 = 010L",
                     "real * 2 = 5f",
                     "fixed - 1 = .5",
                     "1 + n * 2 = 15",
                     "n - 2 - 1 = 4",
                     "n / 2 = 3",
                     "n % 4 = 3",
                     "-n = 3 - 10",
                     "yes",
                     "yes = true",
                     "n between 7 and 8 AND yes",
                     "n NOT BETWEEN 8 AND 9",
                     "n IN (-1, 7)",
                     "TRUE OR TRUE AND FALSE",
                     "NOT n = 8",
                     "word NOT IN ('a', 'b')",
                     "word > 'a'"});
  check_all("false", {"n > 7", "n <= 6", "NOT TRUE AND FALSE", "word = 7", "word <> 7", "yes = 1",
                      "9007199254740993 = 9007199254740992"});
}

TEST_CASE("a missing value makes a condition unknown", "[selector]") {
  check_all("unknown", {"N = 7", "none", "none + 1 > 0", "none IN ('a')", "none NOT LIKE '%'",
                        "none AND TRUE", "none OR FALSE", "n BETWEEN 1 AND none", "n / 0 = 1",
                        "9223372036854775807 + n > 0", "(-9223372036854775807 - 1) / -1 > 0"});
  check_all("true", {"none IS NULL", "list IS NULL", "n IS NOT NULL", "none OR TRUE"});
  check_all("false", {"none AND FALSE", "n BETWEEN 8 AND none"});
}

TEST_CASE("a text header converts to the type that it is compared with", "[selector]") {
  check_all("true", {"digits > 9", "digits < '9'", "digits * 2 = 20", "flag = FALSE", "NOT flag",
                     "convert_string_expressions:digits = 10"});
}

TEST_CASE("LIKE matches whole characters, and its work is limited", "[selector]") {
  check_all("true", {"word LIKE 'it''s%'", "word LIKE '%5!%\\_' ESCAPE '!'", "\"x-a\" LIKE '%abd'",
                     "\"x-a\" LIKE 'a%b_%%'"});
  check_all("false", {"word LIKE '%\\__'", "word LIKE 'it!%' ESCAPE '!'", "\"x-a\" LIKE '%abc'",
                      "word LIKE ''", "n LIKE '7'"});
  check_all("unknown", {"long LIKE '%" + std::string(1000, 'a') + "b'"});
}

TEST_CASE("JMS's identifiers name properties", "[selector]") {
  check_all("true", {"JMSType = 'order'", "JMSMessageID = 'm'", "JMSCorrelationID = 'c'", "JMSPriority = 4",
                     "JMSDeliveryMode = 'PERSISTENT'", "JMSTimestamp = 12000", "JMSXUserID IS NULL"});
}

TEST_CASE("an invalid selector is refused with its position", "[selector]") {
  for (const auto* text : {"n =", "n == 7", "(n = 7", "n = 7)", "'a", "n + 1", "'a'", "7 AND yes", "n NOT",
                           "n IS 7", "n IN ()", "n LIKE n", "n LIKE 'a' ESCAPE ''", "n LIKE '!' ESCAPE '!'",
                           "n = 1x", "n = 09", "and = 1", "n BETWEEN 1", "1 < n < 9"}) {
    CAPTURE(text);
    CHECK(message_selector::parse(text).has_error());
  }
  CHECK(message_selector::parse("n = = 7").error().text == "invalid selector: expected a value at byte 5");
  CHECK(message_selector::parse(" \n").value() == nullptr);
}

TEST_CASE("a selector has at most 4 KiB and 64 levels, and a chain is one level", "[selector]") {
  CHECK(matches("yes" + std::string(4093, ' ')));
  CHECK(message_selector::parse("yes" + std::string(4094, ' ')).has_error());
  CHECK(matches(repeated("(", 64) + "yes" + repeated(")", 64)));
  CHECK(message_selector::parse(repeated("(", 65) + "yes" + repeated(")", 65)).has_error());
  for (const auto* prefix : {"NOT ", "-"})
    CHECK(message_selector::parse(repeated(prefix, 65) + "n = 1").has_error());
  CHECK(matches(repeated("n=1 OR ", 500) + "yes"));
  CHECK(matches(repeated("1+", 2000) + "n = 2007"));
}

}  // namespace selector_test
