#include "management/views/message_filter.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"

#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <optional>
#include <utility>

namespace posthorn::http {
namespace {

char in_lower_case(char c) { return static_cast<char>(std::tolower(static_cast<unsigned char>(c))); }

// `part` is in lower case.
bool is_in(std::string_view text, std::string_view part) {
  return std::search(text.begin(), text.end(), part.begin(), part.end(),
                     [](char a, char b) { return in_lower_case(a) == b; }) != text.end();
}

// '*' stands for any text, also for none.
bool fits_wildcard(std::string_view text, std::string_view pattern) {
  std::size_t at = 0, star = std::string_view::npos, behind_star = 0, in_pattern = 0;
  while (at < text.size()) {
    if (in_pattern < pattern.size() && pattern[in_pattern] == '*') {
      star = in_pattern++;
      behind_star = at;
    } else if (in_pattern < pattern.size() && pattern[in_pattern] == text[at]) {
      ++in_pattern;
      ++at;
    } else if (star != std::string_view::npos) {
      in_pattern = star + 1;
      at = ++behind_star;
    } else {
      return false;
    }
  }
  return pattern.find_first_not_of('*', in_pattern) == std::string_view::npos;
}

std::optional<double> number_in_words(std::string_view text) {
  double out = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), out);
  if (text.empty() || read.ec != std::errc{} || read.ptr != text.data() + text.size()) return std::nullopt;
  return out;
}

// The first unit counts with which the text ends.
std::optional<double> amount_in_words(std::string_view text,
                                      std::initializer_list<std::pair<std::string_view, double>> units) {
  for (const auto& [unit, factor] : units) {
    if (!text.ends_with(unit)) continue;
    const auto number = number_in_words(text.substr(0, text.size() - unit.size()));
    return number ? std::optional{*number * factor} : std::nullopt;
  }
  return std::nullopt;
}

// The next word, which may stand in quotation marks, also behind a sign: /name="A. Smith".
std::string next_word(std::string_view& rest) {
  std::string out;
  bool is_quoted = false;
  std::size_t at = 0;
  for (; at < rest.size() && (is_quoted || rest[at] != ' '); ++at) {
    if (rest[at] == '"')
      is_quoted = !is_quoted;
    else
      out += rest[at];
  }
  rest.remove_prefix(at);
  return out;
}

}  // namespace

// `rest` begins with the sign.
result<message_filter::term> message_filter::comparison_of(part what, std::string_view rest) {
  const auto text = rest.substr(1);
  std::optional<double> amount;
  if (what == part::size) {
    amount = amount_in_words(
        text, {{"KiB", 1024}, {"MiB", 1048576}, {"kB", 1e3}, {"KB", 1e3}, {"MB", 1e6}, {"B", 1}, {"", 1}});
    if (!amount) return refused("size needs a number of bytes, such as size>10kB");
  } else if (what == part::age) {
    amount =
        amount_in_words(text, {{"ms", 1}, {"s", 1e3}, {"min", 6e4}, {"m", 6e4}, {"h", 36e5}, {"d", 864e5}});
    if (!amount) return refused("age needs a time in ms, s, min, h or d, such as age>1h");
  } else {
    amount = number_in_words(text);
    if (!amount) return refused("failures needs a number, such as failures>0");
  }
  return term{
      .what = what, .how = rest.front() == '<' ? relation::below : relation::above, .number = *amount};
}

result<message_filter::term> message_filter::term_of(std::string_view word) {
  using named = std::pair<std::string_view, part>;
  for (const auto& [prefix, what] : {named{"key:", part::key},
                                     {"reason:", part::reason},
                                     {"from:", part::from},
                                     {"cause:", part::cause},
                                     {"state:", part::state},
                                     {"move:", part::move}}) {
    if (word.starts_with(prefix)) return term{.what = what, .text = std::string{word.substr(prefix.size())}};
  }
  for (const auto& [name, what] :
       {named{"size", part::size}, {"age", part::age}, {"failures", part::failures}}) {
    if (word.starts_with(name) && word.find_first_of("<>") == name.size())
      return comparison_of(what, word.substr(name.size()));
  }
  term out;
  if (word.starts_with('/') && word.find_first_of("<>=:") != std::string_view::npos) {
    const auto sign = word.find_first_of("<>=:");
    out.what = part::field;
    out.pointer = word.substr(0, sign);
    out.text = word.substr(sign + 1);
    const auto number = number_in_words(out.text);
    out.is_number = number.has_value();
    out.number = number.value_or(0);
    if (word[sign] == ':' && out.text != "none")
      return refused("only 'none' may follow ':'; to compare a value, write '=', such as /currency=EUR");
    out.how = word[sign] == '<'   ? relation::below
              : word[sign] == '>' ? relation::above
              : word[sign] == ':' ? relation::none
                                  : relation::is;
    if ((out.how == relation::below || out.how == relation::above) && !number)
      return refused("this comparison needs a number, such as /amount<0");
  } else {
    out.text = word;
    std::transform(out.text.begin(), out.text.end(), out.text.begin(), in_lower_case);
  }
  return out;
}

result<message_filter> message_filter::of(std::string_view text) {
  message_filter out;
  while (!text.empty()) {
    if (text.front() == ' ') {
      text.remove_prefix(1);
      continue;
    }
    auto one = term_of(next_word(text));
    if (!one) return one.error();
    if (out.terms_.size() == terms_max)
      return refused("a filter can have at most " + std::to_string(terms_max) + " terms");
    out.terms_.push_back(std::move(*one));
  }
  return out;
}

bool message_filter::fits(const message_summary& message) const {
  // The body is parsed for the first field that is asked for. Null: it is no JSON.
  std::optional<boost::json::value> body;
  const auto field = [&](const std::string& pointer) -> const boost::json::value* {
    boost::system::error_code failed;
    if (!body) body = parse_json(message.body).value;
    return body->find_pointer(pointer, failed);
  };
  return std::all_of(terms_.begin(), terms_.end(), [&](const term& one) {
    const auto compares = [&](auto amount) {
      const auto number = static_cast<double>(amount);
      return one.how == relation::below ? number < one.number : number > one.number;
    };
    switch (one.what) {
      case part::key: return fits_wildcard(message.routing_key, one.text);
      case part::reason: return message.death_reason == one.text;
      case part::from: return fits_wildcard(message.death_queue, one.text);
      case part::cause: return message.cause == one.text;
      case part::state: return message.state == one.text;
      case part::move: return std::to_string(message.move) == one.text;
      case part::size: return compares(message.size);
      case part::age: return message.age && compares(*message.age);
      case part::failures: return compares(message.failures);
      case part::anywhere:
        return is_in(message.body, one.text) || is_in(message.routing_key, one.text) ||
               is_in(message.exchange, one.text) || is_in(message.properties, one.text);
      case part::field: break;
    }
    const auto* const found = field(one.pointer);
    if (found == nullptr || found->is_null()) return one.how == relation::none;
    if (one.how == relation::none) return false;
    // Cap'n Proto prints numbers of 64 bits as texts.
    if (found->is_string() && one.how != relation::is) {
      const auto number = number_in_words(found->get_string());
      return number && compares(*number);
    }
    if (found->is_number() && one.is_number) {
      const auto number = found->to_number<double>();
      return one.how == relation::is ? number == one.number : compares(number);
    }
    if (one.how != relation::is) return false;
    if (found->is_string()) return std::string_view{found->get_string()} == one.text;
    return boost::json::serialize(*found) == one.text;
  });
}

}  // namespace posthorn::http
