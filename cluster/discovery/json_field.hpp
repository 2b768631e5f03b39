// Tolerant access to untrusted JSON: a field that is missing or has another type reads as empty.
//
// Threads   pure functions.
#pragma once

#include <boost/json/value.hpp>

#include <charconv>
#include <span>
#include <string_view>

namespace posthorn::cluster::discovering {

class json_field {
public:
  json_field() = default;
  explicit json_field(const boost::json::value& value) noexcept : value_{&value} {}

  [[nodiscard]] json_field operator[](const char* key) const noexcept {
    const auto* found = is_object() ? value_->get_object().if_contains(key) : nullptr;
    return found != nullptr ? json_field{*found} : json_field{};
  }
  [[nodiscard]] bool is_object() const noexcept { return value_ != nullptr && value_->is_object(); }
  [[nodiscard]] std::span<const boost::json::value> items() const noexcept {
    if (value_ == nullptr || !value_->is_array()) return {};
    return {value_->get_array().data(), value_->get_array().size()};
  }
  [[nodiscard]] std::string_view text() const noexcept {
    if (value_ == nullptr || !value_->is_string()) return {};
    return {value_->get_string().data(), value_->get_string().size()};
  }
  // Also accepts a string, because etcd encodes numbers as strings.
  [[nodiscard]] std::int64_t number() const noexcept {
    if (value_ != nullptr && value_->is_int64()) return value_->get_int64();
    std::int64_t out = 0;
    const auto digits = text();
    std::from_chars(digits.data(), digits.data() + digits.size(), out);
    return out;
  }

private:
  const boost::json::value* value_ = nullptr;
};

}  // namespace posthorn::cluster::discovering
