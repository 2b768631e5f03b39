#include "cli/states/actor_messages.hpp"

#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/type_trailer.hpp"
#include "cli/states/line_reader.hpp"
#include "cli/states/state_text.hpp"

namespace posthorn {

result<actor_messages::by_origin> actor_messages::browse(const std::string& queue, bool has_dead_letters) {
  by_origin out;
  for (std::uint64_t from = 0;;) {
    const auto page = calls_.get("/api/queues/%2F/" + percent_encoded(queue) +
                                 "/messages?count=500&from=" + std::to_string(from));
    if (!page && page.error().detail != error_detail::not_found) return page.error();
    if (!page || !page->is_array() || page->get_array().empty()) return out;
    for (const auto& one : page->get_array()) {
      from = number_at(one, "place") + 1;
      const auto type = text_at(one, "type"), content = text_at(one, "content_type");
      // An import refuses the node's own messages.
      if (type.empty() || type.starts_with("posthorn.")) continue;
      out[has_dead_letters ? text_at(part(one, "death"), "queue") : queue].push_back(
          {from - 1, type, content.empty() || content.find("json") != content.npos});
    }
  }
}

result<void> actor_messages::append(const std::string& queue, const std::vector<listed_message>& messages,
                                    std::string& to) {
  for (const auto& one : messages) {
    // A list has only the start of a body, and changes the digits of its numbers.
    const auto body = calls_.get_bytes("/api/messages/%2F/" + percent_encoded(queue) + '/' +
                                       std::to_string(one.place) + "/body");
    if (!body && body.error().detail == error_detail::not_found) continue;
    if (!body) return body.error();
    to +=
        (to.empty() ? R"({"type":)" : R"(,{"type":)") + json_text(boost::json::value(json_of_text(one.type)));
    const auto types = types_in_trailer(*body);
    to += one.may_be_json && is_valid_json(*body, state_depth_max)
              ? R"(,"body":)" + compact_json(*body) + (types ? R"(,"types":)" + *types : "") + '}'
              : R"(,"bytes":")" + base64_of(*body) + "\"}";
    if (to.size() > line_reader::size_max) break;
  }
  return {};
}

result<std::string> actor_messages::add_to(const std::string& name, std::string line) {
  const auto dead_queue = name.substr(0, name.find('/')) + ".dead";
  if (!dead_letters_.contains(dead_queue)) {
    auto found = browse(dead_queue, /*has_dead_letters=*/true);
    if (!found) return found.error();
    dead_letters_[dead_queue] = std::move(*found);
  }
  auto waiting = browse(name, /*has_dead_letters=*/false);
  if (!waiting) return waiting.error();
  std::string messages;
  if (const auto dead = dead_letters_[dead_queue].extract(name)) {
    if (auto r = append(dead_queue, dead.mapped(), messages); !r) return r.error();
  }
  if (auto r = append(name, (*waiting)[name], messages); !r) return r.error();
  if (!messages.empty()) line.insert(line.size() - 1, R"(,"messages":[)" + messages + ']');
  if (line.size() > line_reader::size_max) return refused("with its messages, its line would exceed 3 MiB");
  return line;
}

}  // namespace posthorn
