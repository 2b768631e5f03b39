#include "cli/terminal/terminal.hpp"

#include "base/readable_text.hpp"
#include "base/utf8.hpp"

#include <locale.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <cwchar>

namespace posthorn {

terminal terminal_from(bool is_terminal, std::size_t columns, const environment_reader& variable) {
  const auto value = [&](const char* name) {
    const char* const found = variable(name);
    return std::string{found == nullptr ? "" : found};
  };
  // The first that is set decides, as POSIX says.
  std::string locale = value("LC_ALL");
  if (locale.empty()) locale = value("LC_CTYPE");
  if (locale.empty()) locale = value("LANG");
  std::transform(locale.begin(), locale.end(), locale.begin(),
                 [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
  const bool is_dumb = is_terminal && (value("TERM") == "dumb" || value("TERM").empty());
  terminal out;
  out.draws_boxes =
      !is_dumb && (locale.find("utf-8") != std::string::npos || locale.find("utf8") != std::string::npos);
  out.has_colour = is_terminal && !is_dumb && value("NO_COLOR").empty();
  out.columns = is_terminal ? columns : 0;
  return out;
}

terminal terminal_of_standard_output() {
  winsize size{};
  const bool is_terminal = ::isatty(STDOUT_FILENO) == 1;
  const bool has_size = is_terminal && ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0;
  return terminal_from(is_terminal, has_size ? size.ws_col : 0,
                       [](const char* name) { return std::getenv(name); });
}

namespace {

// While it stands, the C library knows the characters of UTF-8 on this thread, whatever the locale of the process is.
class all_characters {
public:
  all_characters() : before_{::uselocale(known())} {}
  ~all_characters() { ::uselocale(before_); }
  all_characters(const all_characters&) = delete;
  all_characters& operator=(const all_characters&) = delete;

private:
  static locale_t known() {
    static const auto made = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
    return made;  // null, where a system has none, changes nothing
  }
  locale_t before_;
};

// The columns that it takes. What a library does not know yet is most likely a new emoji.
std::size_t width_of(char32_t character) {
  if (character < 0x300) return 1;
  const int width = ::wcwidth(static_cast<wchar_t>(character));
  if (width >= 0) return static_cast<std::size_t>(width);
  return character >= 0x1F000 && character < 0x20000 ? 2 : 1;
}

}  // namespace

std::size_t width_of(std::string_view text) {
  const all_characters while_here;
  std::size_t out = 0;
  while (!text.empty()) out += width_of(take_character(text));
  return out;
}

std::string_view start_of(std::string_view text, std::size_t width) {
  const all_characters while_here;
  auto rest = text;
  std::size_t used = 0;
  while (!rest.empty()) {
    auto after = rest;
    used += width_of(take_character(after));
    if (used > width) break;
    rest = after;
  }
  return text.substr(0, text.size() - rest.size());
}

std::string shortened(std::string_view text, std::size_t width, const terminal& on) {
  const auto own = width_of(text);
  if (own <= width) return std::string{text};
  const std::string_view cut = on.draws_boxes ? "…" : "...";
  const auto keep = width > width_of(cut) ? width - width_of(cut) : 0;
  const auto tail = keep / 3;
  // A wide character at the cut belongs to neither side.
  auto end = text.substr(start_of(text, own - tail).size());
  while (width_of(end) > tail) (void)take_character(end);
  return std::string{start_of(text, keep - tail)} + std::string{cut} + std::string{end};
}

std::string printable(std::string_view text) { return one_line(text); }

}  // namespace posthorn
