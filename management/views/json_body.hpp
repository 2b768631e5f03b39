// The body of a request as JSON, and its fields. Every error is `refused`, and its text is for the one who sent the body.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"
#include "net/http/message.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// A parsed value takes up to 50 times the bytes of its text, so the size of a body alone does not bound its memory.
inline constexpr std::size_t json_values_max = 250'000;

// A request without a body stands for an empty object. A body with more than `json_values_max` values is refused unparsed.
[[nodiscard]] result<boost::json::object> json_body(const request& asked);

// Nothing: the field is missing, or no text.
[[nodiscard]] std::optional<std::string> text_in(const boost::json::object& from, std::string_view key);
// The texts of these fields, all of which have to be there.
[[nodiscard]] result<std::vector<std::string>> texts_in(const boost::json::object& from,
                                                        std::initializer_list<std::string_view> keys);
// Refuses fields that are neither a text, nor null, nor missing: who sends a number means something by it, and must not
// take it for done.
[[nodiscard]] result<void> check_texts(const boost::json::object& from,
                                       std::initializer_list<std::string_view> keys);
// The field `tags`: a list of texts, or one text with commas. Nothing: there is none.
[[nodiscard]] result<std::optional<std::vector<std::string>>> tags_in(const boost::json::object& from);

}  // namespace posthorn::http
