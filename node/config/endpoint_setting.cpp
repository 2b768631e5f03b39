#include "node/config/endpoint_setting.hpp"

#include "base/typed_text.hpp"
#include "base/url.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

namespace posthorn {
namespace {

constexpr std::size_t endpoint_count_max = 1024;

constexpr std::array<std::pair<std::string_view, object_name endpoint_setting::*>, 3> endpoint_names{{
    {"vhost", &endpoint_setting::vhost},
    {"exchange", &endpoint_setting::exchange},
    {"queue", &endpoint_setting::queue},
}};

// Removes the part up to the next separator from `text`, and returns it.
std::string_view take_part(std::string_view& text, char separator) {
  const auto part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

bool read_endpoint_address(const found_value& found, listen_address& out) {
  constexpr std::string_view scheme = "tcp://";  // ZeroMQ programs write their addresses with it.
  if (found.text() == nullptr) return false;
  auto text = with_plain_spaces(*found.text());
  if (text.starts_with(scheme)) text.erase(0, scheme.size());
  return read_value(value_from_text(text), out);
}

bool read_mechanism(const found_value& found, bool& is_plain) {
  if (found.text() == nullptr) return false;
  const auto name = in_capitals(with_plain_spaces(*found.text()));
  is_plain = name == "PLAIN";
  return is_plain || name == "NULL";
}

result<endpoint_setting> parse_endpoint(std::string_view text) {
  endpoint_setting out;
  if (auto set = set_endpoint_key(out, "listen", value_from_text(take_part(text, '?'))); !set)
    return set.error();
  std::set<std::string> seen{"listen"};
  while (!text.empty()) {
    auto encoded = take_part(text, '&');
    const std::string key{take_part(encoded, '=')};
    if (!seen.insert(key).second) return refused(key + " is set twice");
    const auto value = percent_decode(encoded);
    if (!value) return refused("the value of " + key + " is not percent-encoded: write % as %25");
    if (auto set = set_endpoint_key(out, key, value_from_text(*value)); !set) return set.error();
  }
  return out;
}

}  // namespace

result<void> set_endpoint_key(endpoint_setting& endpoint, std::string_view key, const found_value& found) {
  const auto check = [key, &found](bool is_valid, const char* expected) -> result<void> {
    if (is_valid) return {};
    return refused(std::string{key} + " = " + found.shown + ": expected " + expected);
  };
  if (key == "listen")
    return check(read_endpoint_address(found, endpoint.listen), R"(HOST:PORT, such as "127.0.0.1:5555")");
  if (key == "mechanism") return check(read_mechanism(found, endpoint.is_plain), R"("null" or "plain")");
  if (key == "confirm") return check(read_value(found, endpoint.confirm), "true or false");
  for (const auto& [name, member] : endpoint_names) {
    if (key == name)
      return check(read_value(found, endpoint.*member),
                   "a name of 1 to 255 bytes without control characters");
  }
  return refused("unknown key " + toml_string(key) +
                 ": an endpoint has listen, vhost, exchange, queue, mechanism and confirm");
}

result<void> add_endpoint(endpoint_settings& all, endpoint_setting endpoint) {
  if (endpoint.listen.host.empty()) return refused(R"(listen is missing: add listen = "HOST:PORT")");
  if (all.size() == endpoint_count_max)
    return refused("a node has at most " + std::to_string(endpoint_count_max) + " endpoints");
  const auto is_same = [&endpoint](const endpoint_setting& other) { return other.listen == endpoint.listen; };
  if (endpoint.listen.port != 0 && std::any_of(all.begin(), all.end(), is_same))
    return refused("two endpoints listen on " + to_string(endpoint.listen) + ": give each its own port");
  all.push_back(std::move(endpoint));
  return {};
}

result<endpoint_settings> parse_endpoints(std::string_view text) {
  endpoint_settings all;
  if (with_plain_spaces(text) == "none") return all;
  while (!text.empty()) {
    auto one = parse_endpoint(with_plain_spaces(take_part(text, ',')));
    if (!one) return one.error();
    if (auto added = add_endpoint(all, std::move(*one)); !added) return added.error();
  }
  return all;
}

std::string endpoints_as_toml(const endpoint_settings& all) {
  if (all.empty()) return toml_string("none");
  std::string out = "[\n";
  for (const auto& one : all) {
    out += "  { listen = " + toml_string(to_string(one.listen));
    for (const auto& [name, member] : endpoint_names) {
      if (const auto& value = (one.*member).text; !value.empty())
        out += ", " + std::string{name} + " = " + toml_string(value);
    }
    out += ", mechanism = " + toml_string(one.is_plain ? "plain" : "null");
    out += one.confirm ? ", confirm = true },\n" : " },\n";
  }
  return out + ']';
}

}  // namespace posthorn
