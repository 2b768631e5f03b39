#include "gateway/stomp/destination.hpp"

#include "base/readable_text.hpp"
#include "base/url.hpp"
#include "mailbox/message/envelope.hpp"

#include <algorithm>
#include <array>

namespace posthorn::stomp {

namespace {

constexpr std::string_view reply_queue_prefix = "/reply-queue/";

struct destination_prefix {
  std::string_view text;
  destination::kind what;
};

constexpr std::array<destination_prefix, 6> prefixes{{
    {"/queue/", destination::kind::queue},
    {"/topic/", destination::kind::topic},
    {"/exchange/", destination::kind::exchange},
    {"/amq/queue/", destination::kind::existing_queue},
    {reply_queue_prefix, destination::kind::existing_queue},
    {temp_queue_prefix, destination::kind::temp_queue},
}};

const destination_prefix* prefix_of(std::string_view text) noexcept {
  for (const auto& prefix : prefixes) {
    if (text.starts_with(prefix.text)) return &prefix;
  }
  return nullptr;
}

// A name such as "100%" is not percent-encoded, and is taken literally.
std::string decoded_name(std::string_view name) {
  if (name.find('%') == std::string_view::npos) return std::string{name};
  return percent_decode(name).value_or(std::string{name});
}

void append_encoded_name(std::string& out, std::string_view name) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  const bool is_text = is_utf8(name);
  for (const char c : name) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '/' || c == '%' || byte < ' ' || (byte >= 0x80 && !is_text)) {
      out += {'%', digits[byte >> 4U], digits[byte & 15U]};
    } else {
      out += c;
    }
  }
}

}  // namespace

result<destination> parse_destination(const header_list& headers, const settings& config) {
  const auto text = headers.find("destination");
  if (!text) return refused("the header 'destination' is missing");
  auto rest = *text;
  destination out;
  if (const auto* prefix = prefix_of(rest)) {
    out.what = prefix->what;
    rest.remove_prefix(prefix->text.size());
  } else if (rest.starts_with('/')) {
    return invalid_header("destination", *text,
                          "/queue/NAME, /amq/queue/NAME, /topic/KEY or /exchange/NAME/KEY");
  } else if (config.dialect == dialect_kind::activemq && (headers.find("destination-type") == "MULTICAST" ||
                                                          headers.find("subscription-type") == "MULTICAST")) {
    out.what = destination::kind::topic;
  }
  const bool names_exchange = out.what == destination::kind::exchange;
  if (names_exchange) out.exchange = decoded_name(take_item(rest, '/'));
  if (out.what == destination::kind::topic) out.exchange = config.default_topic_exchange;
  out.key = decoded_name(rest);
  if ((names_exchange ? out.exchange : out.key).empty())
    return invalid_header("destination", *text, "a name after the prefix");
  if (std::max(out.exchange.size(), out.key.size()) > envelope::name_size_max)
    return invalid_header("destination", *text, "names of at most 255 bytes");
  if (out.what == destination::kind::queue && out.key.find_first_of("\r\n") != std::string::npos)
    return invalid_header("destination", *text, "a queue name without line ends");
  return out;
}

std::string destination_text(std::string_view exchange, std::string_view key, const settings& config) {
  std::string out;
  if (exchange.empty()) {
    out = "/queue/";
  } else if (exchange == config.default_topic_exchange && !key.empty()) {
    out = "/topic/";
  } else {
    out = "/exchange/";
    append_encoded_name(out, exchange);
    if (!key.empty()) out += '/';
  }
  append_encoded_name(out, key);
  return out;
}

std::string reply_destination(std::string_view reply_to) {
  if (prefix_of(reply_to) != nullptr) return std::string{reply_to};
  std::string out{reply_queue_prefix};
  append_encoded_name(out, reply_to);
  return out;
}

}  // namespace posthorn::stomp
