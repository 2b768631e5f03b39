// Finds the passwords in the value of a parameter. They are in its URIs, which need not be valid: an import
// keeps invalid links.
//
// Threads   pure functions.
// Errors    never contain a password.
#pragma once

#include "base/result.hpp"

#include <boost/json/value.hpp>

#include <string_view>

namespace posthorn {

// Users other than administrators see this in place of a password.
inline constexpr std::string_view password_mask = "********";

[[nodiscard]] bool has_passwords(const boost::json::value& value);
void replace_passwords(boost::json::value& value, std::string_view replacement);

// Replaces each masked URI in `given` with the one that has the same key in `stored`, and differs only in its
// password. Refuses if there is none, because the password must not be sent to another host.
[[nodiscard]] result<void> unmask_passwords(boost::json::value& given, const boost::json::value& stored);

}  // namespace posthorn
