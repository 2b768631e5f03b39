// Reads the objects of a manifest, and names the place of each error.
#pragma once

#include "access/definitions/definitions_entry.hpp"
#include "base/readable_text.hpp"

#include <boost/json/value.hpp>

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>

namespace posthorn {

// The functions that read manifests turn it into `refused`.
class invalid_manifest : public std::runtime_error {
public:
  using std::runtime_error::runtime_error;
};

// Gives checked access to the fields of one object. A field that is null counts as missing.
class manifest_part {
public:
  manifest_part(const boost::json::value& value, std::string place)
      : fields_{value.if_object()}, place_{std::move(place)} {
    if (fields_ == nullptr) throw invalid_manifest{place_ + " must be a JSON object"};
  }

  [[nodiscard]] const boost::json::object& all() const { return *fields_; }
  [[nodiscard]] const std::string& place() const { return place_; }
  [[nodiscard]] bool has(const char* name) const {
    const auto* const found = fields_->if_contains(name);
    return found != nullptr && !found->is_null();
  }
  [[nodiscard]] const boost::json::value& at(const char* name) const {
    if (!has(name)) fail(name, "is missing");
    return fields_->at(name);
  }
  [[nodiscard]] std::string text(const char* name) const {
    if (!at(name).is_string()) fail(name, "must be a string");
    return std::string{std::string_view{at(name).get_string()}};
  }
  [[nodiscard]] std::string text_or_empty(const char* name) const { return has(name) ? text(name) : ""; }
  [[nodiscard]] bool flag(const char* name) const {
    if (has(name) && !at(name).is_bool()) fail(name, "must be true or false");
    return has(name) && at(name).get_bool();
  }
  // Leaves `to` as it is if the field is missing.
  template <class Number>
  void read_number(const char* name, Number& to, std::int64_t min, std::int64_t max) const {
    if (!has(name)) return;
    const auto* const number = at(name).if_int64();
    if (number == nullptr || *number < min || *number > max)
      fail(name, "must be a whole number from " + std::to_string(min) + " to " + std::to_string(max));
    to = static_cast<Number>(*number);
  }
  // A missing array or object counts as empty.
  [[nodiscard]] const boost::json::array& array(const char* name) const {
    static const boost::json::array none;
    if (has(name) && !at(name).is_array()) fail(name, "must be an array");
    return has(name) ? at(name).get_array() : none;
  }
  [[nodiscard]] manifest_part object(const char* name) const {
    static const boost::json::value none(boost::json::object_kind);
    return {has(name) ? at(name) : none, std::string{"the "} + name + " of " + place_};
  }
  [[noreturn]] void fail(std::string_view name, const std::string& what) const {
    throw invalid_manifest{in_quotes(shortened(name)) + " in " + place_ + ' ' + what};
  }

private:
  const boost::json::object* fields_;
  std::string place_;
};

}  // namespace posthorn
