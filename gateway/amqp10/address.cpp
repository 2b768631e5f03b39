#include "gateway/amqp10/address.hpp"

#include "base/readable_text.hpp"
#include "base/url.hpp"
#include "gateway/core/activemq_names.hpp"
#include "mailbox/message/envelope.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

using address_kind = node_address::kind;

struct path_form {
  std::string_view prefix;
  address_kind what;
  bool names_exchange;
  bool is_strict;  // Otherwise a name may contain slashes and stray percent signs, as in STOMP.
};

constexpr path_form path_forms[] = {
    {"/queues/", address_kind::existing_queue, false, true},
    {"/exchanges/", address_kind::exchange, true, true},
    {"/queue/", address_kind::queue, false, false},
    {"/amq/queue/", address_kind::existing_queue, false, false},
    {"/topic/", address_kind::topic, false, false},
    {"/exchange/", address_kind::topic, true, false},
};

constexpr std::pair<std::string_view, node_type> jms_prefixes[] = {
    {"queue://", node_type::queue},
    {"topic://", node_type::topic},
    {temporary_topic_prefix, node_type::temporary_topic},
};

std::optional<std::string> name_in_path(std::string_view text, const path_form& form) {
  if (!form.is_strict) return percent_decode(text).value_or(std::string{text});
  return text.find('/') == std::string_view::npos ? percent_decode(text) : std::nullopt;
}

result<node_address> parse_path_address(std::string_view text) {
  for (const auto& form : path_forms) {
    if (!text.starts_with(form.prefix)) continue;
    text.remove_prefix(form.prefix.size());
    std::optional exchange = std::string{form.what == address_kind::topic ? topic_exchange : ""};
    if (form.names_exchange) {
      const auto first = text.substr(0, text.find('/'));
      exchange = name_in_path(first, form);
      text.remove_prefix(std::min(text.size(), first.size() + 1));
    }
    auto key = name_in_path(text, form);
    if (!exchange || !key) return refused("'/' and '%' in a name must be percent-encoded");
    if ((form.names_exchange ? *exchange : *key).empty()) return refused("the name is empty");
    return node_address{form.what, std::move(*exchange), std::move(*key)};
  }
  return refused(
      "expected /queues/QUEUE, /exchanges/EXCHANGE/KEY, /topic/KEY or a name without a leading '/'");
}

// In ActiveMQ such a name stands for several queues, so creating one queue would hide that they get nothing.
bool names_several_queues(const std::string& name) {
  const auto words = '.' + name + '.';
  return name.find(',') != std::string::npos || words.find(".*.") != std::string::npos ||
         words.find(".#.") != std::string::npos || words.ends_with(".>.");
}

result<node_address> parse_jms_address(std::string_view text, node_type type) {
  for (const auto& [prefix, named] : jms_prefixes) {
    if (!text.starts_with(prefix)) continue;
    text.remove_prefix(prefix.size());
    type = named;
    break;
  }
  const auto separator = text.find("::");
  const bool is_qualified = separator != std::string_view::npos;
  const std::string name{is_qualified ? text.substr(separator + 2) : text};
  if (name.empty()) return refused("the name is empty");
  // Wildcard subscriptions must not see the messages of temporary topics, so these use another exchange.
  if (type == node_type::temporary_topic)
    return node_address{address_kind::temporary_topic, "amq.direct", name, {}, true};
  if (type == node_type::topic && !is_qualified)
    return node_address{address_kind::topic, std::string{topic_exchange}, name, {}, true};
  node_address out{address_kind::queue, {}, name};
  out.topic = type == node_type::topic ? std::string{text.substr(0, separator)}
                                       : gateway::virtual_topic_of(name).value_or("");
  if (type == node_type::temporary_queue || (out.topic.empty() && names_several_queues(name)))
    out.what = address_kind::existing_queue;
  return out;
}

}  // namespace

result<node_address> parse_address(std::string_view text, node_type type) {
  const auto invalid = [text](const std::string& why) {
    return refused("invalid address " + quoted_excerpt(text) + ": " + why);
  };
  auto out = text.starts_with('/') ? parse_path_address(text) : parse_jms_address(text, type);
  if (!out) return invalid(out.error().text);
  if (std::max({out->exchange.size(), out->key.size(), out->topic.size()}) > envelope::name_size_max)
    return invalid("a name may have at most 255 bytes");
  if (out->what != address_kind::queue) return out;
  if (out->key.find_first_of("\r\n") != std::string::npos)
    return invalid("a queue name may not contain line ends");
  if (out->key.starts_with("amq.")) out->what = address_kind::existing_queue;
  return out;
}

std::string queue_address(std::string_view name) { return "/queues/" + percent_encode(name); }

std::string exchange_address(std::string_view exchange, std::string_view key) {
  if (exchange.empty()) return queue_address(key);
  return "/exchanges/" + percent_encode(exchange) + (key.empty() ? "" : "/") + percent_encode(key);
}

std::string quoted_excerpt(std::string_view text) {
  constexpr std::size_t shown_max = 100;
  return in_quotes(one_line(cut_between_characters(text, shown_max)) +
                   (text.size() > shown_max ? "..." : ""));
}

}  // namespace posthorn::amqp10
