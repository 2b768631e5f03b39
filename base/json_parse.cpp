#include "base/json_parse.hpp"

#include <boost/json/basic_parser_impl.hpp>
#include <boost/json/value_stack.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <limits>

namespace posthorn {

namespace {

// `estimate` is only used for a number that is too large or too small for a double.
double nearest_double(std::string_view text, double estimate) {
  constexpr double largest = std::numeric_limits<double>::max();
  double exact = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), exact);
  return read.ec == std::errc{} ? exact : std::clamp(estimate, -largest, largest);
}

// The handler that Boost.JSON's `basic_parser` calls.
struct value_builder {
  using text = boost::json::string_view;
  using failure = boost::system::error_code;

  static constexpr std::size_t max_object_size = boost::json::object::max_size(),
                               max_array_size = boost::json::array::max_size(),
                               max_key_size = boost::json::string::max_size(),
                               max_string_size = boost::json::string::max_size();

  explicit value_builder(boost::json::storage_ptr of_values = {}) : memory{std::move(of_values)} {}

  boost::json::storage_ptr memory;
  alignas(boost::json::value) std::array<unsigned char, 2048> first_stack;  // NOLINT(*-member-init)
  boost::json::value_stack stack{{}, first_stack.data(), first_stack.size()};

  bool on_document_begin(failure&) {
    stack.reset(memory);
    return true;
  }
  bool on_object_end(std::size_t size, failure&) {
    stack.push_object(size);
    return true;
  }
  bool on_array_end(std::size_t size, failure&) {
    stack.push_array(size);
    return true;
  }
  bool on_key_part(text part, std::size_t, failure&) {
    stack.push_chars(part);
    return true;
  }
  bool on_key(text last, std::size_t, failure&) {
    stack.push_key(last);
    return true;
  }
  bool on_string_part(text part, std::size_t, failure&) {
    stack.push_chars(part);
    return true;
  }
  bool on_string(text last, std::size_t, failure&) {
    stack.push_string(last);
    return true;
  }
  bool on_int64(std::int64_t number, text, failure&) {
    stack.push_int64(number);
    return true;
  }
  bool on_uint64(std::uint64_t number, text, failure&) {
    stack.push_uint64(number);
    return true;
  }
  // The input is written in one piece, so `written` is the whole number.
  bool on_double(double estimate, text written, failure&) {
    stack.push_double(nearest_double({written.data(), written.size()}, estimate));
    return true;
  }
  bool on_bool(bool flag, failure&) {
    stack.push_bool(flag);
    return true;
  }
  bool on_null(failure&) {
    stack.push_null();
    return true;
  }

  static bool on_document_end(failure&) { return true; }
  static bool on_object_begin(failure&) { return true; }
  static bool on_array_begin(failure&) { return true; }
  static bool on_number_part(text, failure&) { return true; }
  static bool on_comment_part(text, failure&) { return true; }
  static bool on_comment(text, failure&) { return true; }
};

struct value_skipper : value_builder {
  static bool on_object_end(std::size_t, failure&) { return true; }
  static bool on_array_end(std::size_t, failure&) { return true; }
  static bool on_key_part(text, std::size_t, failure&) { return true; }
  static bool on_key(text, std::size_t, failure&) { return true; }
  static bool on_string_part(text, std::size_t, failure&) { return true; }
  static bool on_string(text, std::size_t, failure&) { return true; }
  static bool on_int64(std::int64_t, text, failure&) { return true; }
  static bool on_uint64(std::uint64_t, text, failure&) { return true; }
  static bool on_double(double, text, failure&) { return true; }
  static bool on_bool(bool, failure&) { return true; }
  static bool on_null(failure&) { return true; }
};

}  // namespace

bool is_valid_json(std::string_view text, std::size_t depth_max) {
  boost::json::parse_options options;
  options.max_depth = depth_max;
  boost::json::basic_parser<value_skipper> parser{options};
  boost::system::error_code failure;
  return parser.write_some(false, text.data(), text.size(), failure) == text.size() && !failure;
}

parsed_json parse_json(std::string_view text, std::size_t depth_max, boost::json::storage_ptr memory) {
  boost::json::parse_options options;
  options.max_depth = depth_max;
  boost::json::basic_parser<value_builder> parser{options, memory};
  parsed_json out{boost::json::value(std::move(memory))};
  out.end = parser.write_some(false, text.data(), text.size(), out.failure);
  if (!out.failure && out.end < text.size()) out.failure = boost::json::error::extra_data;
  if (!out.failure) out.value = parser.handler().stack.release();
  return out;
}

}  // namespace posthorn
