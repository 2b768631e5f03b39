#include "cli/states/state_calls.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "cli/terminal/text_table.hpp"

#include <algorithm>
#include <thread>

namespace posthorn {
namespace {

result<boost::json::value> parsed_answer(const result<std::string>& body, const node_access& access) {
  constexpr std::size_t depth_max = 1200;
  if (!body) return body.error();
  auto parsed = parse_json(*body, depth_max);
  if (parsed.failure) return refused("the server at " + access.url + " is not a Posthorn node");
  return std::move(parsed.value);
}

}  // namespace

retry_pauses::retry_pauses(const node_access& access)
    : give_up_at_{std::chrono::steady_clock::now() + access.timeout.value_or(std::chrono::seconds{60})} {}

bool retry_pauses::wait() {
  if (std::chrono::steady_clock::now() >= give_up_at_) return false;
  std::this_thread::sleep_for(pause_);
  pause_ = std::min(2 * pause_, std::chrono::milliseconds{1000});
  return true;
}

result<std::string> state_calls::send(const http_order& order) {
  for (retry_pauses pauses{access};;) {
    auto answer = http_order_or_overload(access, order, std::chrono::seconds{60});
    if (answer || answer.error().code != errc::unreachable) has_answered_ = true;
    if (answer) return std::move(answer->body);
    if (answer.error().code == errc::refused || !has_answered_ || !pauses.wait()) return answer.error();
  }
}

result<boost::json::value> state_calls::get(const std::string& path) {
  return parsed_answer(get_bytes(path), access);
}

result<boost::json::value> state_calls::post(const char* operation, const boost::json::object& arguments) {
  return parsed_answer(send({"POST", std::string{"/api/states/"} + operation, json_text(arguments)}), access);
}

result<void> state_calls::post_pages(const char* operation, boost::json::object arguments,
                                     const std::function<bool(const boost::json::value&)>& take) {
  for (;;) {
    const auto page = post(operation, arguments);
    if (!page) return page.error();
    if (!take(*page) || part(*page, "next").is_null()) return {};
    arguments["after"] = part(*page, "next");
  }
}

std::string as_actor_prefix(const std::string& text) {
  return text.find('/') == text.npos ? text + '/' : text;
}

result<void> check_name_of_actor(std::string_view name) {
  constexpr std::size_t name_size_max = 255;
  const auto is_space_or_control = [](unsigned char c) { return c <= ' ' || c == 0x7F; };
  if (std::ranges::count(name, '/') == 1 && name.front() != '/' && name.back() != '/' &&
      name.size() <= name_size_max && std::ranges::none_of(name, is_space_or_control))
    return {};
  return refused("it is not a name such as order/7");
}

std::string counted(std::uint64_t count, const std::string& noun) {
  return with_thousands(count) + ' ' + noun + (count == 1 ? "" : "s");
}

}  // namespace posthorn
