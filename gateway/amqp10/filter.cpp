#include "gateway/amqp10/filter.hpp"

#include "gateway/amqp10/address.hpp"
#include "gateway/amqp10/message.hpp"
#include "mailbox/message/amqp10_fields.hpp"
#include "mailbox/message/selector.hpp"
#include "mailbox/message/selector_subject.hpp"
#include "mailbox/routing/stream_arguments.hpp"

#include <boost/algorithm/hex.hpp>

#include <algorithm>
#include <charconv>
#include <cmath>

namespace posthorn::amqp10 {

namespace {

// Puts the text between two delimiters, and doubles those that it contains.
std::string sql_delimited(std::string_view text, std::string_view delimiters = "''") {
  std::string out(1, delimiters[0]);
  for (const char c : text) out.append(delimiters.find(c) == std::string_view::npos ? 1 : 2, c);
  return out + delimiters[1];
}

// "&p:" asks for a prefix and "&s:" for a suffix; "&&" stands for a leading ampersand.
result<std::string> sql_string_test(std::string_view text) {
  if (text.starts_with("&&")) return " = " + sql_delimited(text.substr(1));
  if (!text.starts_with('&')) return " = " + sql_delimited(text);
  if (!text.starts_with("&p:") && !text.starts_with("&s:"))
    return refused("unknown modifier in " + quoted_excerpt(text) + ": expected &p:, &s: or &&");
  std::string pattern;
  for (const char c : text.substr(3)) pattern.append(c == '%' || c == '_' || c == '!' ? "!" : "") += c;
  return " LIKE " + sql_delimited(text[1] == 'p' ? pattern + '%' : '%' + pattern) + " ESCAPE '!'";
}

// Returns the operator and the right operand of the comparison with a property filter's value.
result<std::string> sql_test(const value& wanted) {
  if (wanted.type() == value_type::string) return sql_string_test(wanted.content());
  if (wanted.type() == value_type::symbol) return " = " + sql_delimited(wanted.content());
  const auto scalar = selector_value_of(wanted);
  if (const auto* truth = std::get_if<bool>(&scalar)) return std::string{*truth ? " = TRUE" : " = FALSE"};
  if (const auto* whole = std::get_if<std::int64_t>(&scalar)) return " = " + std::to_string(*whole);
  if (const auto* raw = std::get_if<std::string_view>(&scalar))
    return " = 0x" + boost::algorithm::hex(std::string{*raw});
  const auto* real = std::get_if<double>(&scalar);
  if (real == nullptr || !std::isfinite(*real))
    return refused("a value must be a finite number or another simple type");
  char digits[32];
  return " = " + std::string{digits, std::to_chars(std::begin(digits), std::end(digits), *real).ptr};
}

class filter_translator {
public:
  explicit filter_translator(const filter_context& context) : context_{context} {}

  // Returns false if the filter does not apply. Without a descriptor, its key names the type.
  result<bool> add(const value& key, const value& filter) {
    if (filter.is_null() && !filter.is_described()) return false;
    switch (filter.is_described() ? filter.described_as() : key.as_descriptor()) {
      case descriptor::selector_filter: return add_expression(filter, /*is_amqp=*/false);
      case descriptor::sql_filter: return add_expression(filter, /*is_amqp=*/true);
      case descriptor::properties_filter: return add_properties(filter, "p.");
      case descriptor::application_properties_filter: return add_properties(filter, "a.");
      case descriptor::no_local_filter: return add_no_local();
      default: break;
    }
    if (!context_.is_stream) return false;
    return add_stream_filter(filter.is_described() ? filter.descriptor_symbol() : key.as_text().value_or(""),
                             filter);
  }

  // The order of a map is arbitrary, and a durable subscription must get the same selector at each attach.
  result<applied_filters> finish(std::string echo) {
    std::sort(conditions_.begin(), conditions_.end());
    for (const auto& one : conditions_) {
      if (!out_.selector.empty()) out_.selector += " AND ";
      out_.selector += conditions_.size() == 1 ? one : '(' + one + ')';
    }
    if (const auto whole = message_selector::parse(out_.selector); !whole) return whole.error();
    if (!value::of(echo).elements().empty()) out_.echo = std::move(echo);
    return std::move(out_);
  }

private:
  // Each expression is parsed alone, so that none can close the parentheses around it.
  result<bool> add_expression(const value& filter, bool is_amqp) {
    auto text = filter.as_text();
    if (!text || text->size() > message_selector::size_max)
      return refused("expected a string of up to 4096 bytes");
    if (text->starts_with(selector_conversion_prefix)) text->remove_prefix(selector_conversion_prefix.size());
    if (text->find_first_not_of(" \t\r\n\f") == std::string_view::npos) return true;
    if (const auto tree = is_amqp ? parse_amqp_sql_tree(*text) : parse_selector_tree(*text); !tree)
      return tree.error();
    conditions_.push_back(is_amqp ? "AMQP(" + std::string{*text} + ')' : std::string{*text});
    return true;
  }

  result<bool> add_properties(const value& filter, const std::string& section) {
    if (filter.type() != value_type::map) return refused("expected a map");
    for (const auto& [key, wanted] : filter.entries()) {
      const auto name = key.as_text();
      if (!name) return refused("expected strings or symbols as keys");
      if (section == "p." &&
          std::find(property_names.begin(), property_names.end(), *name) == property_names.end())
        return refused("unknown property " + quoted_excerpt(*name));
      if (wanted.is_null()) continue;  // Null matches every message.
      const auto test = sql_test(wanted);
      if (!test) return test.error();
      conditions_.push_back("AMQP(" + section + sql_delimited(*name, "[]") + *test + ')');
    }
    return true;
  }

  bool add_no_local() {
    if (context_.publisher.empty()) return false;
    if (std::exchange(out_.no_local, true)) return true;
    const auto name = sql_delimited(publisher_header, "\"\"");
    conditions_.push_back(name + " IS NULL OR " + name + " <> " + sql_delimited(context_.publisher));
    return true;
  }

  result<bool> add_stream_filter(std::string_view type, const value& filter) {
    const auto set = [&](std::string_view argument, bool is_valid, const char* expected) -> result<bool> {
      if (!is_valid) return refused(std::string{"expected "} + expected);
      out_.arguments.set(argument, *to_field(filter));
      return true;
    };
    if (type == "rabbitmq:stream-offset-spec") {
      const auto text = filter.as_text().value_or("");
      const bool is_named = text == "first" || text == "last" || text == "next" || stream_age(text);
      return set("x-stream-offset", is_named || filter.as_integer() || filter.as_timestamp(),
                 "first, last, next, an offset, a timestamp, or an age such as 1h");
    }
    if (type == "rabbitmq:stream-match-unfiltered")
      return set("x-stream-match-unfiltered", filter.type() == value_type::boolean, "a boolean");
    if (type != "rabbitmq:stream-filter") return false;
    bool is_valid =
        filter.as_text() || filter.type() == value_type::list || filter.type() == value_type::array;
    for (const auto& one : filter.elements()) is_valid = is_valid && one.as_text();
    return set("x-stream-filter", is_valid && filter.elements().size() < converted_value_count_max,
               "a string, or a list of fewer than 16384 strings");
  }

  const filter_context& context_;
  std::vector<std::string> conditions_;
  applied_filters out_;
};

}  // namespace

result<applied_filters> apply_filters(const value& filter_set, const filter_context& context) {
  filter_translator translator{context};
  std::vector<std::pair<value, value>> applied;
  for (const auto& [key, filter] : filter_set.entries()) {
    const auto applies = translator.add(key, filter);
    if (!applies)
      return refused("filter " + quoted_excerpt(key.as_text().value_or("")) + ": " + applies.error().text);
    if (*applies) applied.emplace_back(key, filter);
  }
  std::string echo;
  writer{echo}.map([&](writer& entries) {
    for (const auto& [key, filter] : applied) entries.copy(key).copy(filter);
  });
  return translator.finish(std::move(echo));
}

}  // namespace posthorn::amqp10
