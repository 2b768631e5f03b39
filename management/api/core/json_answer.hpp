// Answers in JSON.
//
// Threads   pure functions.
#pragma once

#include "access/access_registry.hpp"
#include "base/result.hpp"
#include "net/http/message.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/string.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

[[nodiscard]] boost::json::string text_of(std::string_view text);
[[nodiscard]] boost::json::array list_of(const std::vector<std::string>& texts);

[[nodiscard]] response json_response(const boost::json::object& body, unsigned status = 200);
[[nodiscard]] response json_response(const boost::json::array& body);

// 204: it is done, and there is nothing to tell.
[[nodiscard]] response done();
// 201 when something new is there, 204 when something changed, or why not.
[[nodiscard]] response response_to(const result<access_answer>& outcome);

// Each warning gets a header Warning. Clients bound the headers that they read, in number and in size, and so do we.
void add_warnings(response& to, const std::vector<std::string>& warnings);

}  // namespace posthorn::http
