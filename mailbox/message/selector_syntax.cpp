#include "mailbox/message/selector_syntax.hpp"

#include "mailbox/message/amqp10_sections.hpp"
#include "mailbox/message/selector.hpp"

#include <boost/algorithm/hex.hpp>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <optional>
#include <utility>

namespace posthorn {

namespace {

// Recursive descent. The first error skips the rest of the input, which ends every loop.
class selector_parser {
  using node = selector_node;
  using node_kind = selector_node::kind;

public:
  selector_parser(std::string_view text, bool is_amqp) : size_{text.size()}, rest_{text}, is_amqp_{is_amqp} {
    skip(0);
  }

  result<node> parse() {
    auto root = condition(disjunction());
    if (!rest_.empty()) fail("expected an operator");
    if (failure_) return refused(std::move(*failure_));
    return root;
  }

private:
  // --- tokens ---

  static bool is_decimal(char c) noexcept { return '0' <= c && c <= '9'; }
  static bool is_word_part(char c) noexcept {
    return is_decimal(c) || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || c == '_' || c == '$' ||
           c == '.' || static_cast<unsigned char>(c) >= 0x80;
  }

  void fail(const std::string& why) {
    if (!failure_)
      failure_ = "invalid selector: " + why + " at byte " + std::to_string(size_ - rest_.size() + 1);
    rest_ = {};
  }
  void skip(std::size_t size) {
    rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n\f", size), rest_.size()));
  }
  [[nodiscard]] std::size_t word_end(std::size_t from = 0) const noexcept {
    while (from < rest_.size() && is_word_part(rest_[from])) ++from;
    return from;
  }
  [[nodiscard]] bool is_next(std::string_view token) const {
    return is_word_part(token[0]) ? is_selector_keyword(rest_.substr(0, word_end()), token)
                                  : rest_.starts_with(token);
  }
  bool accept(std::string_view token) {
    if (!is_next(token)) return false;
    skip(token.size());
    return true;
  }
  void require(std::string_view token) {
    if (!accept(token)) fail("expected " + std::string{token});
  }

  // Accepts a name and the opening parenthesis. Without that, the name is an identifier.
  bool accept_call(std::string_view name) {
    const auto before = rest_;
    if (accept(name) && accept("(")) return true;
    rest_ = before;
    return false;
  }

  [[nodiscard]] bool is_string_next() const { return is_next("'") || (is_amqp_ && is_next("\"")); }
  std::string string_literal() {
    if (is_string_next()) return quoted(rest_[0]);
    fail("expected a string");
    return {};
  }

  // Skips the opening character and reads up to `quote`. Two of those in a row stand for one.
  std::string quoted(char quote) {
    std::string out;
    for (std::size_t at = 1; at < rest_.size(); ++at) {
      if (rest_[at] == quote && (++at == rest_.size() || rest_[at] != quote)) {
        skip(at);
        return out;
      }
      out += rest_[at];
      if (quote == ']' && rest_.substr(at).starts_with("[[")) ++at;
    }
    fail("unclosed quote");
    return out;
  }

  // Numbers are written as in Java: 57, 57L, 0x39, 071, 5.7e1, 57f.
  static selector_value java_number(std::string_view text) {
    const bool is_hex = text.starts_with("0x") || text.starts_with("0X");
    if (!is_hex && text.find_first_of(".eEfFdD") != std::string_view::npos) {
      if (text.find_first_of("fFdD") == text.size() - 1) text.remove_suffix(1);
      const auto value = selector_number(text);
      const auto* whole = std::get_if<std::int64_t>(&value);
      return whole != nullptr ? selector_value{static_cast<double>(*whole)} : value;
    }
    if (text.ends_with('l') || text.ends_with('L')) text.remove_suffix(1);
    if (!text.starts_with('0')) return selector_number(text);
    if (is_hex) text.remove_prefix(2);
    std::int64_t value = 0;
    const auto [end, failed] =
        std::from_chars(text.data(), text.data() + text.size(), value, is_hex ? 16 : 8);
    return failed == std::errc{} && end == text.data() + text.size() ? selector_value{value}
                                                                     : selector_value{};
  }

  node number() {
    auto size = word_end();
    const bool ends_in_exponent = rest_.find_first_of("eExX") == size - 1;
    if (ends_in_exponent && rest_.find_first_of("+-") == size) size = word_end(size + 1);
    node out{.value = is_amqp_ ? selector_number(rest_.substr(0, size)) : java_number(rest_.substr(0, size))};
    if (std::holds_alternative<std::monostate>(out.value)) fail("malformed number");
    skip(size);
    return out;
  }

  std::string like_pattern() {
    const auto written = string_literal();
    std::optional<char> escape;
    if (accept("ESCAPE")) {
      const auto given = string_literal();
      if (given.size() != 1) fail("ESCAPE takes one ASCII character");
      escape = given[0];
    }
    std::string out;
    for (std::size_t at = 0; at < written.size(); ++at) {
      const bool is_escaped = written[at] == escape;
      if (is_escaped && ++at == written.size()) fail("the pattern ends with its escape character");
      if (is_escaped || written[at] == '\\') out += '\\';
      out += written[at];
    }
    return out;
  }

  // --- expressions, from the lowest precedence to the highest ---

  static node parent_of(node first, node_kind what, std::string text = {}) {
    node out{what, std::move(text)};
    out.operands.push_back(std::move(first));
    return out;
  }

  node condition(node given) {
    if (given.what == node_kind::string || given.what == node_kind::arithmetic ||
        std::holds_alternative<std::int64_t>(given.value) || std::holds_alternative<double>(given.value))
      fail("expected a condition");
    return given;
  }

  using rule = node (selector_parser::*)();

  node nested(rule inner) {
    if (depth_ == message_selector::depth_max) {
      fail("more than " + std::to_string(message_selector::depth_max) + " levels of nesting");
      return {};
    }
    ++depth_;
    auto out = (this->*inner)();
    --depth_;
    return out;
  }

  node logical_chain(std::string_view keyword, node_kind what, rule operand) {
    auto first = (this->*operand)();
    if (!is_next(keyword)) return first;
    auto out = parent_of(condition(std::move(first)), what);
    while (accept(keyword)) out.operands.push_back(condition((this->*operand)()));
    return out;
  }
  node disjunction() { return logical_chain("OR", node_kind::any_of, &selector_parser::conjunction); }
  node conjunction() { return logical_chain("AND", node_kind::all_of, &selector_parser::negation); }
  node negation() {
    if (!accept("NOT")) return predicate();
    return parent_of(condition(nested(&selector_parser::negation)), node_kind::negation);
  }

  node predicate() {
    auto out = parent_of(sum(), node_kind::comparison);
    for (const std::string_view symbol : {"<>", "<=", ">=", "=", "<", ">"}) {
      if (!accept(symbol) && !(is_amqp_ && symbol == "<>" && accept("!="))) continue;
      out.text = symbol;
      out.operands.push_back(sum());
      return out;
    }
    const bool tests_null = accept("IS"), is_negated = accept("NOT");
    if (tests_null) {
      out.what = node_kind::is_null;
      require("NULL");
    } else if (accept("BETWEEN")) {
      out.what = node_kind::between;
      out.operands.push_back(sum());
      require("AND");
      out.operands.push_back(sum());
    } else if (accept("IN")) {
      out.what = node_kind::in;
      require("(");
      out.operands.push_back(signed_term());
      while (accept(",")) out.operands.push_back(signed_term());
      require(")");
    } else if (accept("LIKE")) {
      out.what = node_kind::like;
      out.text = like_pattern();
    } else {
      if (is_negated) fail("expected BETWEEN, IN or LIKE");
      return std::move(out.operands[0]);
    }
    if (!is_negated) return out;
    return parent_of(std::move(out), node_kind::negation);
  }

  node arithmetic_chain(std::string_view operators, rule operand) {
    auto out = parent_of((this->*operand)(), node_kind::arithmetic);
    while (!rest_.empty() && operators.find(rest_[0]) != std::string_view::npos) {
      out.text += rest_[0];
      skip(1);
      out.operands.push_back((this->*operand)());
    }
    if (out.text.empty()) return std::move(out.operands[0]);
    return out;
  }
  node sum() { return arithmetic_chain("+-", &selector_parser::product); }
  node product() { return arithmetic_chain("*/%", &selector_parser::signed_term); }

  node signed_term() {
    const bool is_negative = accept("-");
    if (!is_negative && !accept("+")) return term();
    auto out = parent_of({.value = std::int64_t{0}}, node_kind::arithmetic, is_negative ? "-" : "+");
    out.operands.push_back(nested(&selector_parser::signed_term));
    return out;
  }

  node term() {
    if (accept("(")) {
      auto inner = nested(&selector_parser::disjunction);
      require(")");
      return inner;
    }
    if (!is_amqp_ && accept_call("AMQP")) return amqp_sql();
    if (is_string_next()) return {node_kind::string, string_literal()};
    if (is_next("\"")) return {node_kind::identifier, quoted('"')};
    if (accept("TRUE")) return {.value = true};
    if (accept("FALSE")) return {.value = false};
    if (accept("NULL")) return {};
    for (const auto* reserved : {"NOT", "AND", "OR", "BETWEEN", "LIKE", "IN", "IS", "ESCAPE"}) {
      if (is_next(reserved)) fail("expected a value");
    }
    if (is_amqp_ && rest_.starts_with("0x")) return binary_literal();
    if (!rest_.empty() && (is_decimal(rest_[0]) || rest_[0] == '.')) return number();
    if (!is_amqp_) return {node_kind::identifier, word()};
    if (!accept_call("UTC")) return amqp_field();
    require(")");
    return {node_kind::current_time};
  }

  std::string word() {
    std::string out{rest_.substr(0, word_end())};
    if (out.empty()) fail("expected a value");
    skip(out.size());
    return out;
  }

  // --- the SQL of AMQP's filter expressions ---

  node amqp_sql() {
    is_amqp_ = true;
    auto inner = condition(disjunction());
    is_amqp_ = false;
    require(")");
    return parent_of(std::move(inner), node_kind::amqp_sql);
  }

  node binary_literal() {
    const auto digits = word().substr(2);
    if (digits.size() % 2 == 0 && digits.find_first_not_of("0123456789abcdefABCDEF") == std::string::npos)
      return {node_kind::string, boost::algorithm::unhex(digits)};
    fail("malformed binary constant");
    return {};
  }

  node amqp_field() {
    std::string_view section = "a";
    if (const auto dot = rest_.substr(0, word_end()).find('.'); dot != std::string_view::npos) {
      section = rest_.substr(0, dot);
      skip(dot + 1);
    }
    auto name = is_next("[") ? quoted(']') : word();
    const auto is_in = [&](std::string_view full) { return section == full || section == full.substr(0, 1); };
    if (is_in("application_properties")) return {node_kind::application_property, std::move(name)};
    if (is_in("message_annotations")) return {node_kind::annotation, std::move(name)};
    const auto written = std::string{section} + '.' + name;
    std::replace(name.begin(), name.end(), '_', '-');
    const auto field_of = [&](node_kind what, std::span<const std::string_view> names) {
      const auto found = std::find(names.begin(), names.end(), name);
      if (found == names.end()) fail("unknown field '" + written + "'");
      return node{.what = what, .position = static_cast<std::size_t>(found - names.begin())};
    };
    constexpr std::array<std::string_view, 2> header_names{"durable", "priority"};
    if (is_in("header")) return field_of(node_kind::header_field, header_names);
    if (is_in("properties")) return field_of(node_kind::property_field, amqp10::property_names);
    fail("unknown section in '" + written + "'");
    return {};
  }

  std::size_t size_, depth_ = 0;
  std::string_view rest_;  // never begins with white space
  bool is_amqp_;
  std::optional<std::string> failure_;
};

}  // namespace

result<selector_node> parse_selector_tree(std::string_view text) {
  return selector_parser{text, false}.parse();
}

result<selector_node> parse_amqp_sql_tree(std::string_view text) {
  return selector_parser{text, true}.parse();
}

selector_value selector_number(std::string_view text) noexcept {
  constexpr std::size_t digits_max = 64;
  if (text.empty() || text.size() > digits_max) return {};
  const auto read = [text](auto& into) {
    const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), into);
    return failed == std::errc{} && end == text.data() + text.size();
  };
  if (std::int64_t whole = 0; read(whole)) return whole;
  if (double real = 0; read(real) && std::isfinite(real)) return real;
  return {};
}

bool is_selector_keyword(std::string_view text, std::string_view keyword) noexcept {
  return std::equal(text.begin(), text.end(), keyword.begin(), keyword.end(),
                    [](char given, char upper) { return given == upper || given == upper - 'A' + 'a'; });
}

}  // namespace posthorn
