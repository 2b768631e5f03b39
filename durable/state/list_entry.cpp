#include "durable/state/list_entry.hpp"

#include "base/json_members.hpp"
#include "base/json_numbers.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "mailbox/message/field_table.hpp"

#include <bit>
#include <cmath>

namespace posthorn {

namespace {

// Beyond 2^53, different integers would get the same key.
result<double> sort_number_in(std::string_view json) {
  constexpr std::int64_t exact_max = std::int64_t{1} << 53U;
  const auto given = parse_json(json).value;
  if (!given.is_number()) return refused("must return a number as its 'sort'");
  if (given.is_double()) return given.get_double();
  if (!given.is_int64() || given.get_int64() > exact_max || given.get_int64() < -exact_max)
    return refused("returned an integer beyond 2^53 as its 'sort'");
  return static_cast<double>(given.get_int64());
}

error too_large_for_list(const char* part, std::size_t size, std::size_t limit) {
  return refused("returned a " + std::string{part} + " of " + std::to_string(size) +
                 " bytes, and the limit is " + std::to_string(limit));
}

}  // namespace

result<list_entry> list_entry::read(std::string_view json) {
  constexpr std::size_t depth_max = 32, members_max = 3;
  const auto members = json_members(json, depth_max, members_max);
  if (!members) return refused("must return an object with 'value', 'sort' and 'row', of at most 32 levels");
  list_entry out;
  std::string_view sort;
  for (const auto& [name, text] : *members) {
    if (name == "sort") {
      sort = text;
    } else if (name == "row") {
      out.row = text;
    } else if (const auto value = parse_json(text).value; name == "value" && value.is_string()) {
      out.value = value.get_string();
    } else {
      return refused(name == "value"
                         ? "must return a string as its 'value'"
                         : "returned the unknown field " + in_quotes(cut_between_characters(name, 64)));
    }
  }
  const auto number = sort_number_in(sort);
  if (!number) return number.error();
  out.sort = *number;
  if (out.value.size() > value_size_max) return too_large_for_list("value", out.value.size(), value_size_max);
  if (out.row.size() > row_size_max) return too_large_for_list("row", out.row.size(), row_size_max);
  if (const auto exact = check_numbers_fit_doubles(out.row); !exact)
    return with_context("returned a row in which ", exact.error());
  return out;
}

std::string sort_key_of(double number) {
  expects(std::isfinite(number), "JSON has only finite numbers");
  constexpr std::uint64_t sign = std::uint64_t{1} << 63U;
  const auto bits = number == 0 ? 0 : std::bit_cast<std::uint64_t>(number);  // -0 is 0
  std::string out;
  big_endian::append(out, (bits & sign) != 0 ? ~bits : bits | sign);
  return out;
}

}  // namespace posthorn
