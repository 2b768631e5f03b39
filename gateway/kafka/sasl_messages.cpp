#include "gateway/kafka/sasl_messages.hpp"

#include "access/token_shape.hpp"
#include "base/base64.hpp"
#include "base/letter_case.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::kafka {

namespace {

// Removes the first field and its separator.
std::string_view take_sasl_field(std::string_view& rest, char separator = ',') {
  const auto field = rest.substr(0, rest.find(separator));
  rest.remove_prefix(std::min(field.size() + 1, rest.size()));
  return field;
}

// Returns an empty string if the field has another prefix.
std::string_view scram_value(std::string_view field, std::string_view prefix) {
  return field.starts_with(prefix) ? field.substr(prefix.size()) : std::string_view{};
}

// Returns an empty string if the name is malformed.
std::string scram_name(std::string_view escaped) {
  std::string out;
  while (!escaped.empty()) {
    const bool is_comma = escaped.starts_with("=2C"), is_escape = is_comma || escaped.starts_with("=3D");
    if (escaped.front() == '\0' || (escaped.front() == '=' && !is_escape)) return {};
    out += is_comma ? ',' : escaped.front();
    escaped.remove_prefix(is_escape ? 3 : 1);
  }
  return out;
}

bool is_scram_nonce(std::string_view text) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [](char c) { return c >= '!' && c <= '~'; });
}

}  // namespace

std::optional<plain_message> parse_plain(std::string_view message) {
  if (message.size() > sasl_message_size_max + token_size_max ||
      std::count(message.begin(), message.end(), '\0') != 2)
    return std::nullopt;
  const auto acts_as = take_sasl_field(message, '\0');
  const auto user = take_sasl_field(message, '\0');
  if ((user.empty() && !looks_like_token(message)) || (!acts_as.empty() && acts_as != user))
    return std::nullopt;
  return plain_message{user, message};
}

std::optional<bearer_message> parse_bearer(std::string_view message) {
  if (message.size() > sasl_message_size_max + token_size_max || !message.ends_with("\1\1"))
    return std::nullopt;
  const auto header = take_sasl_field(message, '\1');
  if (!header.starts_with("n,") && !header.starts_with("y,")) return std::nullopt;
  bearer_message out;
  while (!message.empty()) {
    auto value = take_sasl_field(message, '\1');
    const auto key = take_sasl_field(value, '=');
    if (key == "vhost") out.vhost = value;
    if (key == "auth" && http::is_same(take_sasl_field(value, ' '), "Bearer"))
      out.token = value.substr(std::min(value.find_first_not_of(' '), value.size()));
  }
  if (!looks_like_token(out.token)) return std::nullopt;
  return out;
}

std::optional<scram_first_message> parse_scram_first(std::string_view message) {
  if (message.size() > sasl_message_size_max) return std::nullopt;
  auto rest = message;
  if (const auto binding = take_sasl_field(rest); binding != "n" && binding != "y") return std::nullopt;
  const auto acts_as = take_sasl_field(rest);
  scram_first_message out;
  out.header = message.substr(0, message.size() - rest.size());
  out.bare = rest;
  out.user = scram_name(scram_value(take_sasl_field(rest), "n="));
  out.nonce = scram_value(take_sasl_field(rest), "r=");
  if (out.user.empty() || !is_scram_nonce(out.nonce)) return std::nullopt;
  if (!acts_as.empty() && scram_name(scram_value(acts_as, "a=")) != out.user) return std::nullopt;
  return out;
}

std::optional<scram_final_message> parse_scram_final(std::string_view message) {
  const auto last_comma = message.rfind(',');
  if (message.size() > sasl_message_size_max || last_comma == std::string_view::npos) return std::nullopt;
  const auto without_proof = message.substr(0, last_comma);
  auto rest = without_proof;
  const auto encoded_header = scram_value(take_sasl_field(rest), "c=");
  const auto nonce = scram_value(take_sasl_field(rest), "r=");
  const auto encoded_proof = scram_value(message.substr(last_comma + 1), "p=");
  if (encoded_header.empty() || encoded_proof.empty() || !is_scram_nonce(nonce)) return std::nullopt;
  auto header = octets_of_base64(encoded_header, base64_form::strict);
  auto proof = octets_of_base64(encoded_proof, base64_form::strict);
  if (!header || !proof) return std::nullopt;
  return scram_final_message{std::string{without_proof}, std::move(*header), std::string{nonce},
                             std::move(*proof)};
}

}  // namespace posthorn::kafka
