#include "gateway/stomp/frame.hpp"

#include "base/letter_case.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::stomp {

namespace {

constexpr auto npos = std::string_view::npos;

// These frames are exchanged before the version is known, so they have no escapes.
version escaping_of(std::string_view command, version spoken) noexcept {
  return command == "CONNECT" || command == "STOMP" || command == "CONNECTED" ? version::v1_0 : spoken;
}

bool is_plain(std::string_view text) noexcept {
  return std::ranges::none_of(text, [](unsigned char c) { return c <= '\r' || c == ':' || c == '\\'; });
}

void append_escaped(std::string& out, std::string_view text, version escaping, bool is_name) {
  for (const char c : text) {
    if (c == '\n') {
      out += "\\n";
    } else if (c == ':' && (is_name || escaping != version::v1_0)) {
      out += "\\c";
    } else if (c == '\\' && escaping != version::v1_0) {
      out += "\\\\";
    } else if (c == '\r' && escaping == version::v1_2) {
      out += "\\r";
    } else {
      out += c;
    }
  }
}

error too_large(std::string_view what, std::size_t size_max) {
  return refused(std::string{what} + " is larger than the limit of " + std::to_string(size_max) + " bytes");
}

}  // namespace

std::string_view take_item(std::string_view& list, char separator) noexcept {
  const auto item = list.substr(0, list.find(separator));
  list.remove_prefix(std::min(list.size(), item.size() + 1));
  return item;
}

std::string excerpt(std::string_view text) {
  const auto shown = cut_between_characters(text, 100);
  return in_quotes(one_line(shown) + (shown.size() < text.size() ? "..." : ""));
}

error invalid_header(std::string_view name, std::string_view value, std::string_view expected) {
  return refused("header " + excerpt(name) + " is " + excerpt(value) + ": expected " + std::string{expected});
}

void header_list::clear() noexcept {
  headers_.clear();
  unescaped_.clear();
}

bool header_list::unescape(std::string_view& text, version escaping) {
  if (text.find('\\') == npos) return true;
  const std::string_view letters = escaping == version::v1_2 ? "nc\\r" : "nc\\";
  auto& plain = unescaped_.emplace_front();
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\') {
      plain += text[i];
      continue;
    }
    const auto which = ++i < text.size() ? letters.find(text[i]) : npos;
    if (which == npos) return false;
    plain += "\n:\\\r"[which];
  }
  text = plain;
  return true;
}

result<void> header_list::parse(std::string_view lines, version escaping, bool allows_crlf) {
  clear();
  headers_.reserve(8);
  const bool has_escapes = escaping != version::v1_0 && lines.find('\\') != npos;
  while (!lines.empty()) {
    auto line = take_item(lines, '\n');
    if (allows_crlf && line.ends_with('\r')) line.remove_suffix(1);
    if (line.empty()) break;
    if (headers_.size() == header_count_max)
      return refused("the frame has more than " + std::to_string(header_count_max) + " headers");
    const auto colon = line.find(':');
    if (colon == npos || colon == 0) return refused("header " + excerpt(line) + " is not NAME:VALUE");
    header next{line.substr(0, colon), line.substr(colon + 1)};
    if (has_escapes && !(unescape(next.name, escaping) && unescape(next.value, escaping)))
      return refused("header " + excerpt(line) + " contains an undefined escape sequence");
    headers_.push_back(next);
  }
  return {};
}

bool header_list::flag(std::string_view name, bool absent) const noexcept {
  const auto value = find(name).value_or("");
  return absent ? !http::is_same(value, "false") : http::is_same(value, "true");
}

bool frame_reader::find_head(std::string_view input) noexcept {
  for (auto at = input.find('\n', searched_); at != npos; at = input.find('\n', at + 1)) {
    const auto before = input.substr(0, at);
    if (!before.ends_with('\n') && !before.ends_with("\n\r")) continue;
    searched_ = head_size_ = at + 1;
    return true;
  }
  searched_ = input.size();
  return false;
}

result<void> frame_reader::parse_head(std::string_view input, version spoken, frame& out) {
  auto lines = input.substr(0, head_size_);
  out.command = take_item(lines, '\n');
  // Before 1.2 a carriage return belongs to the value, unless the command shows that the client ends its lines with one.
  const bool has_crlf = out.command.ends_with('\r');
  if (has_crlf) out.command.remove_suffix(1);
  auto parsed =
      out.headers.parse(lines, escaping_of(out.command, spoken), has_crlf || spoken == version::v1_2);
  if (!parsed) return parsed;
  if (const auto length = out.headers.find("content-length")) {
    content_length_ = to_number<std::size_t>(*length);
    if (!content_length_) return invalid_header("content-length", *length, "a number of bytes");
  }
  return {};
}

result<std::size_t> frame_reader::read(std::string_view input, version spoken, std::size_t size_max,
                                       frame& out) {
  out.command = out.body = {};
  out.headers.clear();
  if (const auto start = input.find_first_not_of("\r\n"); start != 0) return std::min(start, input.size());
  input = input.substr(0, size_max);
  const bool is_new = head_size_ == 0;
  if (is_new) {
    const auto from = searched_;
    const auto head_max = std::min(head_size_max, size_max);
    const bool has_head = find_head(input.substr(0, head_max));
    if (input.substr(from, searched_ - from).find('\0') != npos)
      return refused("the frame ends before the blank line that follows its headers");
    if (!has_head && searched_ == head_max) return too_large("the header section", head_max);
    if (!has_head) return std::size_t{0};
    if (auto parsed = parse_head(input, spoken, out); !parsed) return parsed.error();
    if (content_length_ >= size_max - head_size_) {
      *this = {};
      return too_large("the frame", size_max);
    }
  }
  const auto end = content_length_ ? head_size_ + *content_length_ : input.find('\0', searched_);
  searched_ = input.size();
  if (end >= input.size() && input.size() < size_max) return std::size_t{0};
  // The bytes may have moved since the headers were first parsed.
  if (!is_new)
    expects(parse_head(input, spoken, out).has_value(), "an incomplete frame is offered unchanged");
  if (end >= input.size()) return too_large("the frame", size_max);
  if (input[end] != '\0') return refused("no NUL byte follows the body: its content-length is wrong");
  out.body = input.substr(head_size_, end - head_size_);
  *this = {};
  return end + 1;
}

void append_header(std::string& out, std::string_view name, std::string_view value, version escaping) {
  if (name.empty()) return;
  if (is_plain(name) && is_plain(value)) [[likely]] {
    out += name;
    out += ':';
    out += value;
  } else {
    if (name.find('\0') != npos || value.find('\0') != npos) return;
    append_escaped(out, name, escaping, true);
    out += ':';
    append_escaped(out, value, escaping, false);
  }
  out += '\n';
}

frame_writer::frame_writer(std::string& out, std::string_view command, version spoken)
    : out_{out}, escaping_{escaping_of(command, spoken)} {
  out_ += command;
  out_ += '\n';
}

frame_writer& frame_writer::add(std::string_view name, std::string_view value) {
  append_header(out_, name, value, escaping_);
  return *this;
}

frame_writer& frame_writer::add(std::string_view name, std::uint64_t value) {
  return add(name, std::to_string(value));
}

void frame_writer::finish(std::string_view body) {
  out_ += '\n';
  out_ += body;
  out_ += '\0';
}

}  // namespace posthorn::stomp
