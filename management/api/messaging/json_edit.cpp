#include "management/api/messaging/json_edit.hpp"
#include "base/json_parse.hpp"

#include <boost/json/serialize.hpp>

#include <algorithm>
#include <cstddef>

namespace posthorn::http {
namespace {

bool is_valid_json(std::string_view text) { return !parse_json(text).failure; }

// Finds the members of a text that is known to be valid JSON. All numbers are offsets into it.
class json_walk {
public:
  struct member {
    std::size_t before = 0;  // the member in front of it ends here, or else the opening bracket
    std::size_t begin = 0, value = 0, end = 0;
    bool is_there = false, is_first = true, is_in_object = false;
  };

  explicit json_walk(std::string_view text) : text_{text} {}

  // Nothing: the object or array is missing that would have the member.
  [[nodiscard]] std::optional<member> find(std::string_view pointer) const {
    member found{.value = behind_space(0), .is_there = true};
    while (!pointer.empty()) {
      if (!found.is_there || (text_[found.value] != '{' && text_[found.value] != '[')) return std::nullopt;
      const auto step = pointer.substr(0, pointer.find('/', 1));
      found = member_of(found.value, step);
      pointer.remove_prefix(step.size());
    }
    return found;
  }

  [[nodiscard]] std::size_t next_member(std::size_t end) const {
    return text_.find_first_not_of(" \t\r\n,", end);
  }

private:
  [[nodiscard]] std::size_t behind_space(std::size_t at) const {
    return text_.find_first_not_of(" \t\r\n:", at);
  }

  [[nodiscard]] std::size_t end_of_string(std::size_t at) const {
    for (++at; text_[at] != '"'; ++at) at += text_[at] == '\\' ? 1U : 0U;
    return at + 1;
  }

  [[nodiscard]] std::size_t end_of_value(std::size_t at) const {
    if (text_[at] == '"') return end_of_string(at);
    if (text_[at] != '{' && text_[at] != '[') return text_.find_first_of(" \t\r\n,]}", at);
    std::size_t depth = 0;
    do {
      const char c = text_[at];
      if (c == '{' || c == '[') ++depth;
      if (c == '}' || c == ']') --depth;
      at = c == '"' ? end_of_string(at) : at + 1;
    } while (depth != 0);
    return at;
  }

  [[nodiscard]] member member_of(std::size_t bracket, std::string_view step) const {
    member m{.before = bracket + 1, .is_in_object = text_[bracket] == '{'};
    for (std::size_t index = 0;; ++index, m.before = m.end, m.is_first = false) {
      m.begin = m.value = next_member(m.before);
      if (text_[m.begin] == '}' || text_[m.begin] == ']') return m;
      auto name = std::to_string(index);
      if (m.is_in_object) {
        const auto name_end = end_of_string(m.begin);
        name = std::string_view{parse_json(text_.substr(m.begin, name_end - m.begin)).value.as_string()};
        m.value = behind_space(name_end);
      }
      m.end = end_of_value(m.value);
      m.is_there = pointer_step(name) == step;
      if (m.is_there) return m;
    }
  }

  std::string_view text_;
};

std::string last_name_in(std::string_view pointer) {
  std::string name;
  for (auto at = pointer.rfind('/') + 1; at < pointer.size(); ++at) {
    const auto two = pointer.substr(at, 2);
    name += two == "~1" ? '/' : pointer[at];
    if (two == "~0" || two == "~1") ++at;
  }
  return name;
}

}  // namespace

std::string pointer_step(std::string_view name) {
  std::string step = "/";
  for (const char c : name) step += c == '~' ? "~0" : c == '/' ? "~1" : std::string(1, c);
  return step;
}

std::optional<std::string_view> json_text_at(std::string_view text, std::string_view pointer) {
  if (!pointer.starts_with('/') || !is_valid_json(text)) return std::nullopt;
  const auto found = json_walk{text}.find(pointer);
  if (!found || !found->is_there) return std::nullopt;
  return text.substr(found->value, found->end - found->value);
}

result<void> edit_json(std::string& text, std::string_view pointer, const std::optional<std::string>& value) {
  if (!pointer.starts_with('/')) return refused("a field must be a JSON pointer, such as /customer/city");
  if (!is_valid_json(text)) return refused("its body is not JSON");
  const json_walk walk{text};
  const auto found = walk.find(pointer);
  if (!value) {
    if (!found || !found->is_there) return {};
    const auto begin = found->is_first ? found->begin : found->before;
    text.erase(begin, (found->is_first ? walk.next_member(found->end) : found->end) - begin);
  } else if (found && found->is_there) {
    text.replace(found->value, found->end - found->value, *value);
  } else if (found && found->is_in_object) {
    const auto name = boost::json::serialize(boost::json::string{last_name_in(pointer)});
    text.insert(found->before, (found->is_first ? "" : ",") + name + ':' + *value);
  } else {
    return refused("its body has no parent object for the field " + std::string{pointer});
  }
  return {};
}

}  // namespace posthorn::http
