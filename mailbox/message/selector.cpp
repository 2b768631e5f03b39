#include "mailbox/message/selector.hpp"

#include "mailbox/message/selector_subject.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <compare>
#include <optional>
#include <utility>

namespace posthorn {

namespace {

bool is_upper_hex_of(std::string_view digits, std::string_view bytes) noexcept {
  constexpr std::string_view alphabet = "0123456789ABCDEF";
  if (digits.size() != 2 * bytes.size()) return false;
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    const unsigned byte = static_cast<unsigned char>(bytes[at]);
    if (digits[2 * at] != alphabet[byte / 16] || digits[2 * at + 1] != alphabet[byte % 16]) return false;
  }
  return true;
}

// A JMS client prefixes an id with its AMQP type, unless the id is a string that begins with "ID:".
bool is_jms_form_of_id(std::string_view shown, std::string_view id) noexcept {
  const auto strip = [](std::string_view& text, std::string_view prefix) {
    const bool has_prefix = text.starts_with(prefix);
    if (has_prefix) text.remove_prefix(prefix.size());
    return has_prefix;
  };
  if (!strip(shown, "ID:AMQP_")) return false;
  if (strip(shown, "BINARY:")) return is_upper_hex_of(shown, id);
  if (strip(shown, "UUID:")) return strip(id, "urn:uuid:") && shown == id;
  return (strip(shown, "NO_PREFIX:") || strip(shown, "STRING:") || strip(shown, "ULONG:")) && shown == id;
}

// Evaluates a tree for one message, in SQL's three-valued logic.
class selector_evaluation {
  using node_kind = selector_node::kind;
  using value = selector_value;

public:
  selector_evaluation(std::span<const std::byte> properties, const field_table* headers,
                      const envelope* message)
      : subject_{properties, headers, message} {}

  bool holds(const selector_node& root) { return to_boolean(of(root)) == value{true}; }

private:
  static bool is_null(const value& given) noexcept { return std::holds_alternative<std::monostate>(given); }

  // STOMP and MQTT have only text headers, so a string converts to the type that its context needs.
  [[nodiscard]] value to_boolean(const value& given) const noexcept {
    if (const auto* text = std::get_if<std::string_view>(&given); text != nullptr && !is_strict_) {
      if (is_selector_keyword(*text, "TRUE")) return true;
      if (is_selector_keyword(*text, "FALSE")) return false;
    }
    return std::holds_alternative<bool>(given) ? given : value{};
  }
  [[nodiscard]] value to_number(const value& given) const noexcept {
    if (const auto* text = std::get_if<std::string_view>(&given))
      return is_strict_ ? value{} : selector_number(*text);
    return std::holds_alternative<bool>(given) ? value{} : given;
  }
  static double to_real(const value& number) {
    const auto* whole = std::get_if<std::int64_t>(&number);
    return whole != nullptr ? static_cast<double>(*whole) : std::get<double>(number);
  }
  template <class Type>
  static bool both_are(const value& a, const value& b) noexcept {
    return std::holds_alternative<Type>(a) && std::holds_alternative<Type>(b);
  }

  [[nodiscard]] std::partial_ordering order_of(const value& a, const value& b) const {
    if (both_are<std::string_view>(a, b))
      return std::get<std::string_view>(a) <=> std::get<std::string_view>(b);
    if (const auto p = to_boolean(a), q = to_boolean(b); both_are<bool>(p, q))
      return std::get<bool>(p) <=> std::get<bool>(q);
    const auto x = to_number(a), y = to_number(b);
    if (is_null(x) || is_null(y)) return std::partial_ordering::unordered;
    if (both_are<std::int64_t>(x, y)) return std::get<std::int64_t>(x) <=> std::get<std::int64_t>(y);
    return to_real(x) <=> to_real(y);
  }

  // Each character of the operator names an order that satisfies it. Values of unlike types satisfy none.
  [[nodiscard]] value compare(const value& a, std::string_view symbol, const value& b) const {
    if (is_null(a) || is_null(b)) return {};
    const auto order = order_of(a, b);
    if (order == std::partial_ordering::unordered) return is_strict_ ? value{} : value{false};
    return symbol.find(std::is_lt(order) ? '<' : std::is_gt(order) ? '>' : '=') != std::string_view::npos;
  }

  // Returns true if `node` names an id of the message, and `other` is the JMS form of that `id`.
  static bool is_same_id(const selector_node& node, const value& id, const value& other) {
    return node.what == node_kind::identifier && both_are<std::string_view>(id, other) &&
           is_jms_form_of_id(std::get<std::string_view>(other), std::get<std::string_view>(id)) &&
           (node.text == "JMSMessageID" || node.text == "JMSCorrelationID");
  }

  value compare_with(const selector_node& left, const value& a, std::string_view symbol,
                     const selector_node& right) {
    const auto b = of(right);
    return compare(a, symbol, is_same_id(left, a, b) || is_same_id(right, b, a) ? a : b);
  }

  // Overflow and division by zero give NULL.
  static value calculate_whole(std::int64_t x, char symbol, std::int64_t y) noexcept {
    std::int64_t out = 0;
    if (symbol == '+') return __builtin_add_overflow(x, y, &out) ? value{} : value{out};
    if (symbol == '-') return __builtin_sub_overflow(x, y, &out) ? value{} : value{out};
    if (symbol == '*') return __builtin_mul_overflow(x, y, &out) ? value{} : value{out};
    if (y == 0 || (y == -1 && x == INT64_MIN)) return {};
    return symbol == '/' ? x / y : x % y;
  }
  static value calculate(const value& a, char symbol, const value& b) {
    if (is_null(a) || is_null(b)) return {};
    if (both_are<std::int64_t>(a, b))
      return calculate_whole(std::get<std::int64_t>(a), symbol, std::get<std::int64_t>(b));
    const auto x = to_real(a), y = to_real(b);
    if (symbol == '+') return x + y;
    if (symbol == '-') return x - y;
    if (symbol == '*') return x * y;
    if (y == 0) return {};
    return symbol == '/' ? x / y : std::fmod(x, y);
  }

  static std::size_t next_character(std::string_view text, std::size_t at) noexcept {
    const auto last = std::min(text.size(), at + 4);
    for (++at; at < last && (static_cast<unsigned char>(text[at]) & 0xC0U) == 0x80U;) ++at;
    return at;
  }

  // After a mismatch, only the latest `%` takes one more character.
  value like(const value& subject, std::string_view pattern) {
    if (!std::holds_alternative<std::string_view>(subject)) return is_null(subject) ? value{} : value{false};
    const auto text = std::get<std::string_view>(subject);
    std::size_t at = 0, in_pattern = 0, retry_at = 0, retry_in_pattern = 0;
    while (at < text.size()) {
      if (++like_steps_ > like_steps_max) return {};
      const auto rest = pattern.substr(in_pattern);
      const std::size_t width = rest.starts_with('\\') ? 2 : 1;
      if (rest.starts_with('%')) {
        retry_in_pattern = ++in_pattern;
        retry_at = at;
      } else if (rest.starts_with('_')) {
        ++in_pattern;
        at = next_character(text, at);
      } else if (rest.size() >= width && rest[width - 1] == text[at]) {
        in_pattern += width;
        ++at;
      } else if (retry_in_pattern != 0) {
        in_pattern = retry_in_pattern;
        at = retry_at = next_character(text, retry_at);
      } else {
        return false;
      }
    }
    return pattern.find_first_not_of('%', in_pattern) == std::string_view::npos;
  }

  // AMQP 1.0 has typed values, so its filters convert no strings in its own messages.
  value amqp_sql(const selector_node& inner) {
    is_strict_ = subject_.has_sections();
    const auto out = to_boolean(of(inner));
    is_strict_ = false;
    return out;
  }

  // Combines `test(index)` for the indices from `first` to `end`: with OR if `decisive` is true, else with AND.
  template <class Test>
  static value combine(bool decisive, std::size_t first, std::size_t end, const Test& test) {
    value out = !decisive;
    for (; first < end; ++first) {
      const value one = test(first);
      if (one == value{decisive}) return one;
      if (is_null(one)) out = one;
    }
    return out;
  }

  value of(const selector_node& node) {
    const auto count = node.operands.size();
    const auto operand = [&](std::size_t index) { return of(node.operands[index]); };
    const auto truth = [&](std::size_t index) { return to_boolean(operand(index)); };
    switch (node.what) {
      case node_kind::constant: return node.value;
      case node_kind::string: return std::string_view{node.text};
      case node_kind::identifier: return subject_.identifier(node.text);
      case node_kind::amqp_sql: return amqp_sql(node.operands[0]);
      case node_kind::header_field: return subject_.header_field(node.position);
      case node_kind::property_field: return subject_.property_field(node.position);
      case node_kind::annotation: return subject_.annotation(node.text);
      case node_kind::application_property: return subject_.application_property(node.text);
      case node_kind::current_time:
        return std::int64_t{std::chrono::system_clock::now().time_since_epoch() /
                            std::chrono::milliseconds{1}};
      case node_kind::any_of: return combine(true, 0, count, truth);
      case node_kind::all_of: return combine(false, 0, count, truth);
      case node_kind::negation: return compare(truth(0), "=", false);
      case node_kind::comparison:
        return compare_with(node.operands[0], operand(0), node.text, node.operands[1]);
      case node_kind::between:
        return combine(false, 1, count, [&, subject = operand(0)](std::size_t index) {
          return compare(subject, index == 1 ? ">=" : "<=", operand(index));
        });
      case node_kind::in:
        return combine(true, 1, count, [&, subject = operand(0)](std::size_t index) {
          return compare_with(node.operands[0], subject, "=", node.operands[index]);
        });
      case node_kind::like: return like(operand(0), node.text);
      case node_kind::is_null: return is_null(operand(0));
      case node_kind::arithmetic: break;
    }
    auto out = to_number(operand(0));
    for (std::size_t index = 1; index < count; ++index)
      out = calculate(out, node.text[index - 1], to_number(operand(index)));
    return out;
  }

  // A pattern can take time proportional to the product of both lengths. Beyond this limit, LIKE is unknown.
  static constexpr std::size_t like_steps_max = 250'000;

  selector_subject subject_;
  bool is_strict_ = false;
  std::size_t like_steps_ = 0;
};

}  // namespace

result<selector_ptr> message_selector::parse(std::string_view text) {
  if (text.size() > size_max) {
    return refused("invalid selector: it has " + std::to_string(text.size()) + " bytes, and the limit is " +
                   std::to_string(size_max));
  }
  const auto expression =
      text.substr(text.starts_with(selector_conversion_prefix) ? selector_conversion_prefix.size() : 0);
  if (expression.find_first_not_of(" \t\r\n\f") == std::string_view::npos) return selector_ptr{};
  auto root = parse_selector_tree(expression);
  if (!root) return root.error();
  message_selector made;
  made.text_ = text;
  made.root_ = std::make_shared<const selector_node>(std::move(*root));
  return std::make_shared<const message_selector>(std::move(made));
}

bool message_selector::matches(const envelope& message) const {
  return selector_evaluation{message.properties(), nullptr, &message}.holds(*root_);
}

bool message_selector::matches(std::span<const std::byte> properties) const {
  return selector_evaluation{properties, nullptr, nullptr}.holds(*root_);
}

bool message_selector::matches(std::span<const std::byte> properties, const field_table& headers,
                               const envelope* message) const {
  return selector_evaluation{properties, &headers, message}.holds(*root_);
}

result<selector_ptr> selector_in(const field_table& arguments) {
  const auto* value = arguments.find(selector_argument);
  if (value == nullptr) return selector_ptr{};
  const auto text = as_string(*value);
  if (!text) return refused("expected longstr, got " + std::string{type_name(value->type)});
  return message_selector::parse(*text);
}

}  // namespace posthorn
