#include "base/wrapped_key.hpp"

#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/json_text.hpp"

#include <charconv>

namespace posthorn {

key_id wrapped_key::id() const {
  const auto header = key_id_of(ciphertext).value_or(key_id{});
  return {header.root, header.master, generation};
}

std::string wrapped_key::text() const { return std::to_string(generation) + ':' + base64_of(ciphertext); }

result<wrapped_key> wrapped_key::of_text(std::string_view text) {
  wrapped_key out;
  std::from_chars(text.data(), text.data() + text.size(), out.generation);
  out.ciphertext = octets_of_base64(text.substr(text.find(':') + 1), base64_form::strict).value_or("");
  if (!key_id_of(out.ciphertext) || out.text() != text) return corrupted("its wrapped key is invalid");
  return out;
}

std::optional<wrapped_key> wrapped_key::in_record(std::string_view record) {
  if (record.find(field) == std::string_view::npos) return std::nullopt;
  const auto parsed = json_value(record);
  if (!parsed) return std::nullopt;
  const auto key = of_text(text_at(*parsed, field));
  return key ? std::optional{*key} : std::nullopt;
}

}  // namespace posthorn
