#include "cli/states/line_reader.hpp"

#include "base/saved_text.hpp"
#include "persist/store/store_copy.hpp"

namespace posthorn {
namespace {

using namespace std::string_view_literals;

constexpr auto mark_of_utf8 = "\xEF\xBB\xBF"sv;

// Joined files have a byte order mark in the middle, and some Windows programs end a file with Ctrl-Z.
std::string_view content_of_line(std::string_view text) {
  constexpr auto blanks = " \t\x1A"sv;
  while (text.starts_with(mark_of_utf8)) text.remove_prefix(mark_of_utf8.size());
  const auto first = text.find_first_not_of(blanks);
  return first == text.npos ? "" : text.substr(first, text.find_last_not_of(blanks) + 1 - first);
}

}  // namespace

result<open_file> open_input(const std::string& path) {
  open_file out{path == "-" ? stdin : std::fopen(path.c_str(), "rbe")};
  if (!out) return from_errno("cannot open " + path);
  return out;
}

line_reader::line_reader(std::FILE* from) : from_{from}, start_(4, '\0'), mark_{mark_of_utf8} {
  start_.resize(std::fread(start_.data(), 1, start_.size(), from_));
  if (start_.size() >= 2 && (start_[0] == '\0') != (start_[1] == '\0'))
    mark_ = start_[0] == '\0' ? "\xFE\xFF" : "\xFF\xFE";
  for (const auto mark : {"\xFE\xFF"sv, "\xFF\xFE"sv, "\0\0\xFE\xFF"sv, "\xFF\xFE\0\0"sv}) {
    if (start_.starts_with(mark)) mark_ = mark;
  }
  if (mark_ != mark_of_utf8) unit_size_ = mark_.size();
  is_big_endian_ = mark_.back() == '\xFF';
}

int line_reader::next_byte() {
  if (start_.empty()) return ::getc_unlocked(from_);
  const auto out = static_cast<unsigned char>(start_.front());
  start_.erase(0, 1);
  return out;
}

bool line_reader::read_raw_line(std::string& out) {
  for (;;) {
    const auto size_before = out.size();
    std::uint32_t unit = 0;
    for (std::size_t at = 0; at < unit_size_; ++at) {
      const int byte = next_byte();
      if (byte == EOF) return out.size() > mark_.size();
      out += static_cast<char>(byte);
      unit |= static_cast<std::uint32_t>(byte) << (8 * (is_big_endian_ ? unit_size_ - 1 - at : at));
    }
    const bool is_break = unit == '\n' || unit == '\r';
    if (is_break || size_before > (size_max + 4) * unit_size_) out.resize(size_before);
    const bool ends_crlf = std::exchange(follows_return_, unit == '\r') && unit == '\n';
    if (is_break && !ends_crlf) return true;
  }
}

result<std::optional<numbered_line>> line_reader::next() {
  for (;;) {
    std::string raw{mark_};
    const bool has_line = read_raw_line(raw);
    if (std::ferror(from_) != 0) return from_errno("cannot read the input");
    if (!has_line) return std::optional<numbered_line>{};
    numbered_line out{++number_};
    const auto text = saved_text(raw);
    if (raw.size() > (size_max + 4) * unit_size_ || (text && content_of_line(*text).size() > size_max)) {
      out.fault = "the line exceeds 3 MiB";
    } else if (text) {
      out.text = content_of_line(*text);
    } else {
      // The caller knows the line's number in the file.
      out.fault = text.error().text;
      if (constexpr auto first = "line 1, "sv; out.fault.starts_with(first)) out.fault.erase(0, first.size());
    }
    if (!out.text.empty() || !out.fault.empty()) return std::optional{std::move(out)};
  }
}

}  // namespace posthorn
