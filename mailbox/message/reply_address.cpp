#include "mailbox/message/reply_address.hpp"

#include "base/url.hpp"
#include "mailbox/message/envelope.hpp"

namespace posthorn {

namespace {

void append_escaped_word(std::string& out, std::string_view word) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  out += ' ';
  for (const char c : word) {
    const auto byte = static_cast<unsigned char>(c);
    if (c > ' ' && c <= '~' && c != '%') {
      out += c;
    } else {
      out.append({'%', digits[byte >> 4U], digits[byte & 15U]});
    }
  }
}

}  // namespace

std::string reply_address::text() const {
  std::string out;
  out.reserve(sizeof "capnp  " + to.size() + correlation.size());
  out = is_json ? "json" : "capnp";
  append_escaped_word(out, to);
  append_escaped_word(out, correlation);
  return out;
}

std::optional<reply_address> reply_address::parse(std::string_view text) {
  const auto first = text.find(' '), last = text.rfind(' ');
  if (first == last) return std::nullopt;
  auto to = percent_decode(text.substr(first + 1, last - first - 1));
  auto correlation = percent_decode(text.substr(last + 1));
  if (!to || !correlation || to->empty() || to->size() > envelope::name_size_max ||
      correlation->size() > envelope::name_size_max)
    return std::nullopt;
  reply_address out{std::move(*to), std::move(*correlation), text.starts_with("json")};
  return out.text() == text ? std::optional{std::move(out)} : std::nullopt;
}

}  // namespace posthorn
