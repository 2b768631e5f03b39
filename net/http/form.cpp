#include "net/http/form.hpp"

#include "base/letter_case.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace posthorn::http {
namespace {

constexpr std::string_view line_end = "\r\n";
constexpr std::size_t boundary_size_max = 70;

// A header's value with what stands behind it: `form-data; name="file"; filename="a.json"`.
struct parameters {
  std::string_view value;
  std::vector<std::pair<std::string_view, std::string>> all;

  [[nodiscard]] const std::string* find(std::string_view name) const {
    const auto at =
        std::find_if(all.begin(), all.end(), [&](const auto& each) { return is_same(each.first, name); });
    return at == all.end() ? nullptr : &at->second;
  }
};

// Takes the value in quotation marks that `text` begins with. Nothing: it has no end.
std::optional<std::string> take_quoted(std::string_view& text) {
  std::string out;
  for (std::size_t i = 1; i < text.size(); ++i) {
    if (text[i] == '"') {
      text.remove_prefix(i + 1);
      return out;
    }
    // Browsers do not escape backslashes in a file's name, so only those before a mark or another one count.
    if (text[i] == '\\' && i + 1 < text.size() && (text[i + 1] == '"' || text[i + 1] == '\\')) ++i;
    out.push_back(text[i]);
  }
  return std::nullopt;
}

std::optional<parameters> parse_parameters(std::string_view header) {
  parameters out;
  const auto end = std::min(header.find(';'), header.size());
  out.value = trimmed(header.substr(0, end));
  header.remove_prefix(end);
  while (!header.empty()) {
    header = trimmed(header.substr(1));  // without the semicolon
    if (header.empty()) break;
    const auto name_end = header.find_first_of("=;");
    if (name_end == std::string_view::npos || header[name_end] == ';') return std::nullopt;
    const auto name = trimmed(header.substr(0, name_end));
    header = trimmed(header.substr(name_end + 1));
    std::string value;
    if (header.starts_with('"')) {
      auto quoted = take_quoted(header);
      if (!quoted) return std::nullopt;
      value = std::move(*quoted);
      header = trimmed(header);
      if (!header.empty() && header.front() != ';') return std::nullopt;
    } else {
      const auto value_end = std::min(header.find(';'), header.size());
      value = trimmed(header.substr(0, value_end));
      header.remove_prefix(value_end);
    }
    out.all.emplace_back(name, std::move(value));
  }
  return out;
}

bool is_boundary(std::string_view text) {
  static constexpr std::string_view marks = "'()+_,-./:=? ";
  return !text.empty() && text.size() <= boundary_size_max && text.back() != ' ' &&
         std::all_of(text.begin(), text.end(), [](char c) {
           return (c >= '0' && c <= '9') || (lower(c) >= 'a' && lower(c) <= 'z') ||
                  marks.find(c) != std::string_view::npos;
         });
}

// A line that parts a form: two dashes, the boundary, two more dashes if it is the last, and blanks at most.
struct delimiter {
  std::size_t begin = 0;  // where the content before it ends
  std::size_t end = 0;    // where the next part begins
  bool is_last = false;
};

// The first one from `from` on. A line that only begins like one belongs to the content.
std::optional<delimiter> find_delimiter(std::string_view body, std::string_view dashes, std::size_t from) {
  for (auto at = body.find(dashes, from); at != std::string_view::npos; at = body.find(dashes, at + 1)) {
    const bool begins_line = at == 0 || (at >= from + 2 && body.substr(at - 2, 2) == line_end);
    if (!begins_line) continue;
    delimiter out{at == 0 ? 0 : at - 2, at + dashes.size(), false};
    if (body.substr(out.end, 2) == "--") {
      out.is_last = true;
      out.end += 2;
    }
    while (out.end < body.size() && is_blank(body[out.end])) ++out.end;
    if (out.is_last && out.end == body.size()) return out;
    if (body.substr(out.end, 2) != line_end) continue;
    out.end += 2;
    return out;
  }
  return std::nullopt;
}

// Takes the lines of the part's header; the content is what stays.
result<form_part> parse_part(std::string_view part) {
  form_part out;
  bool has_name = false;
  for (std::size_t read = 0;;) {
    const auto end = part.find(line_end);
    read += std::min(end, part.size()) + line_end.size();
    if (end == std::string_view::npos || read > form_part_header_max) {
      return refused("the form has a part whose header does not end");
    }
    const auto line = part.substr(0, end);
    part.remove_prefix(end + line_end.size());
    if (line.empty()) break;
    const auto colon = std::min(line.find(':'), line.size());
    const auto name = trimmed(line.substr(0, colon));
    const auto value = line.substr(std::min(colon + 1, line.size()));
    if (is_same(name, "Content-Disposition")) {
      const auto read_value = parse_parameters(value);
      if (!read_value || !is_same(read_value->value, "form-data")) {
        return refused("the form has a part whose Content-Disposition is not form-data");
      }
      if (const auto* given = read_value->find("name")) {
        out.name = *given;
        has_name = true;
      }
      out.is_file = read_value->find("filename") != nullptr || read_value->find("filename*") != nullptr;
    } else if (is_same(name, "Content-Transfer-Encoding")) {
      const auto coding = trimmed(value);
      if (!is_same(coding, "binary") && !is_same(coding, "8bit") && !is_same(coding, "7bit")) {
        return refused("the form has a part that is encoded (Content-Transfer-Encoding): send it unencoded");
      }
    }
  }
  if (!has_name) return refused("the form has a part without a name");
  out.content = part;
  return out;
}

}  // namespace

bool is_form(std::string_view content_type) {
  return is_same(trimmed(content_type.substr(0, content_type.find(';'))), "multipart/form-data");
}

result<std::vector<form_part>> parse_form(std::string_view content_type, std::string_view body) {
  const auto kind = parse_parameters(content_type);
  const auto* const boundary = kind ? kind->find("boundary") : nullptr;
  if (boundary == nullptr || !is_boundary(*boundary)) {
    return refused("the form's Content-Type has no boundary: let the HTTP client set that header");
  }
  const auto dashes = "--" + *boundary;
  std::vector<form_part> out;
  auto before = find_delimiter(body, dashes, 0);
  if (!before) return refused("the form's boundary is not in its body");
  while (!before->is_last) {
    if (out.size() == form_parts_max) {
      return refused("the form has more than " + std::to_string(form_parts_max) + " fields");
    }
    // The line end before the next delimiter belongs to it, and may be that of an empty header.
    const auto next = find_delimiter(body, dashes, before->end);
    if (!next) return refused("the form is truncated: its last boundary is missing");
    auto part = parse_part(body.substr(before->end, next->begin - before->end));
    if (!part) return part.error();
    out.push_back(std::move(*part));
    before = next;
  }
  return out;
}

result<std::string_view> file_of_form(std::string_view content_type, std::string_view body) {
  const auto parts = parse_form(content_type, body);
  if (!parts) return parts.error();
  const auto one_of = [&](auto is_meant) -> std::pair<const form_part*, std::size_t> {
    const auto first = std::find_if(parts->begin(), parts->end(), is_meant);
    return {first == parts->end() ? nullptr : &*first,
            static_cast<std::size_t>(std::count_if(parts->begin(), parts->end(), is_meant))};
  };
  auto [found, count] = one_of([](const form_part& part) { return part.name == "file"; });
  if (count == 0) std::tie(found, count) = one_of([](const form_part& part) { return part.is_file; });
  if (count == 0)
    return refused("the form has no file: send it as the field `file`, as curl -F file=@FILE does");
  if (count > 1) return refused("the form has several files: send one at a time");
  return found->content;
}

}  // namespace posthorn::http
