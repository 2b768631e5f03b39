#include "management/api/core/json_answer.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <cstddef>

namespace posthorn::http {

namespace json = boost::json;

json::string text_of(std::string_view text) { return json::string(text.data(), text.size()); }

json::array list_of(const std::vector<std::string>& texts) {
  json::array out;
  for (const auto& text : texts) out.push_back(text_of(text));
  return out;
}

response json_response(const json::object& body, unsigned status) {
  return {status, "application/json", json_text(body), {}};
}

response json_response(const json::array& body) { return {200, "application/json", json_text(body), {}}; }

response done() { return {204, "application/json", "", {}}; }

response response_to(const result<access_answer>& outcome) {
  if (!outcome) return error_response(outcome.error());
  return *outcome == access_answer::created ? response{201, "application/json", "", {}} : done();
}

void add_warnings(response& to, const std::vector<std::string>& warnings) {
  constexpr std::size_t told_max = 20, size_max = 300;
  const auto add = [&](std::string_view text) {
    to.headers.emplace_back("Warning", "299 - \"" + header_text(text.substr(0, size_max)) + '"');
  };
  for (std::size_t i = 0; i < std::min(told_max, warnings.size()); ++i) add(warnings[i]);
  if (warnings.size() > told_max) add("and " + std::to_string(warnings.size() - told_max) + " more");
}

}  // namespace posthorn::http
