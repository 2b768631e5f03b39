// One entry of one list of a file of definitions: its fields, as far as they can be understood, and how it is called when
// something is wrong with it.
//
// A field that is null counts as missing. The text of an error does not name the entry; `named` puts its name before the
// text.
//
// Threads   a plain value; the fields outlive it.
#pragma once

#include "base/result.hpp"

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class definitions_entry {
public:
  definitions_entry(std::string_view list, std::size_t index, const boost::json::object& fields);

  // "queues[3] 'orders': " and what is wrong.
  [[nodiscard]] std::string named(std::string_view what) const;
  [[nodiscard]] const boost::json::object& fields() const noexcept { return *fields_; }

  // Null when it is missing.
  [[nodiscard]] const boost::json::value* find(std::string_view name) const;
  [[nodiscard]] result<std::string> text(std::string_view name) const;
  // Empty when it is missing.
  [[nodiscard]] result<std::string> text_if_any(std::string_view name) const;
  // Also "true" and "false", as tools write them that know texts only.
  [[nodiscard]] result<bool> flag(std::string_view name, bool otherwise) const;

  // A field that is none of these and almost written like one that is missing: what to say of it.
  [[nodiscard]] std::optional<std::string> misspelled(const std::vector<std::string>& known) const;

private:
  std::string where_;
  const boost::json::object* fields_;
};

// A whole number, also one that was written as a text ("60000") or with a point (5.0).
[[nodiscard]] std::optional<std::int64_t> whole_number(const boost::json::value& value);

// Not there, null, or an empty list or object: there have been versions that wrote "none" in each of these ways.
[[nodiscard]] bool is_none(const boost::json::value* value);

// For a message: not longer than somebody reads.
[[nodiscard]] std::string shortened(std::string_view text);

// Whether the entry has this text under the key: it belongs to this virtual host, user, …
[[nodiscard]] bool says(const boost::json::object& entry, std::string_view key, std::string_view text);
// Returns an empty string if the field is missing or is not a string.
[[nodiscard]] std::string string_field(const boost::json::object& entry, std::string_view key);

}  // namespace posthorn
