// Reads the argument FIELDS of the commands that send a message to an actor or a run, and formats messages.
#pragma once

#include "base/answer_field.hpp"
#include "base/json_numbers.hpp"
#include "base/json_text.hpp"
#include "base/saved_text.hpp"
#include "cli/command.hpp"
#include "node/private_file.hpp"

#include <optional>
#include <string>

namespace posthorn {

inline constexpr const char* fields_help = R"(Such as {"amount": 5}; or @FILE, or - for stdin)";

// All results of a worker have the same type, so it is left out.
inline std::string message_text(const boost::json::value& message) {
  const auto type = text_at(message, "type");
  return (type.empty() || type == "posthorn.result" ? "" : type + ' ') + json_text(part(message, "body"));
}

struct given_fields {
  boost::json::value value;
  std::string text;

  // Returns a request that contains `value`, with all the digits that the user has written.
  [[nodiscard]] std::string request_text(const boost::json::object& request) const {
    return with_digits_of(text, json_text(request));
  }
};

// Returns nullopt after it has told the user what is wrong.
inline std::optional<given_fields> message_fields(const command_context& context, const std::string& given) {
  const auto wrong = [&context](const std::string& why) {
    context.err << "posthorn: " << printable(why) << '\n';
    return std::nullopt;
  };
  const auto bytes = given.starts_with('@') ? whole_input(given.substr(1))
                     : given == "-"         ? whole_input(given)
                                            : result<std::string>{given};
  if (!bytes) return wrong(bytes.error().text);
  const auto text = saved_text(*bytes);
  if (!text) return wrong("cannot read FIELDS: " + text.error().text);
  const std::string expected = R"(FIELDS must be a JSON object, such as '{"amount": 5}')";
  const auto fields = json_value(*text);
  if (!fields) return wrong(expected + ": " + fields.error().text);
  if (!fields->is_object()) return wrong(expected);
  return given_fields{*fields, std::string{*text}};
}

}  // namespace posthorn
