#include "node/config/config_term.hpp"

#include <algorithm>
#include <cctype>

namespace posthorn {
namespace {

// Each function that reads returns false at a syntax error.
class config_term_reader {
public:
  explicit config_term_reader(std::string_view text) : rest_{text} {}

  bool read_all(config_term& out) {
    if (!read_term(out, 0)) return false;
    take(".");
    skip_space();
    return rest_.empty();
  }

  [[nodiscard]] std::size_t unread() const { return rest_.size(); }

private:
  using shape = config_term::shape;
  static constexpr int nesting_max = 32;

  void skip_to(std::size_t at) { rest_.remove_prefix(std::min(at, rest_.size())); }

  void skip_space() {
    for (;;) {
      skip_to(rest_.find_first_not_of(" \t\r\n"));
      if (!rest_.starts_with('%')) return;
      skip_to(rest_.find('\n'));
    }
  }

  bool take(std::string_view token) {
    skip_space();
    if (!rest_.starts_with(token)) return false;
    skip_to(token.size());
    return true;
  }

  bool read_term(config_term& out, int depth) {
    if (depth > nesting_max) return false;
    if (take("{")) return read_items(out, shape::tuple, "}", depth);
    if (take("[")) return read_items(out, shape::list, "]", depth);
    if (take("#{")) return read_items(out, shape::other, "}", depth);
    if (take("<<")) return read_string(out, shape::binary) && (take("/utf8>>") || take(">>"));
    if (rest_.starts_with('"')) return read_string(out, shape::string);
    out.kind = take("fun ") ? shape::other : shape::atom;
    if (take("'")) return read_quoted(out, '\'');
    out.text = rest_.substr(0, rest_.find_first_of(" \t\r\n%,{}[]<>=\"'"));
    skip_to(out.text.size());
    return !out.text.empty();
  }

  bool read_items(config_term& out, shape kind, std::string_view end, int depth) {
    out.kind = kind;
    if (take(end)) return true;
    do {
      if (!read_term(out.items.emplace_back(), depth + 1)) return false;
    } while (take(",") || (kind == shape::other && take("=>")));
    return take(end);
  }

  // Adjacent literals form one string.
  bool read_string(config_term& out, shape kind) {
    out.kind = kind;
    while (take("\"")) {
      if (!read_quoted(out, '"')) return false;
    }
    return true;
  }

  bool read_quoted(config_term& out, char quote) {
    for (std::size_t i = 0; i < rest_.size(); ++i) {
      if (rest_[i] == quote) {
        skip_to(i + 1);
        return true;
      }
      if (rest_[i] == '\\') {
        if (++i == rest_.size()) break;
        // These escapes stand for other characters, which no DN or pattern needs.
        if (std::isalnum(static_cast<unsigned char>(rest_[i])) != 0 || rest_[i] == '^')
          out.kind = shape::other;
      }
      out.text += rest_[i];
    }
    return false;
  }

  std::string_view rest_;
};

}  // namespace

std::string_view config_term::tag(std::size_t size) const {
  if (kind != shape::tuple || items.empty() || items.size() != size || items.front().kind != shape::atom)
    return {};
  return items.front().text;
}

result<config_term> parse_config_term(std::string_view text) {
  if (text.size() > std::size_t{1} << 20U) return refused("it is longer than 1 MiB");
  config_term out;
  config_term_reader reader{text};
  if (reader.read_all(out)) return out;
  text.remove_suffix(reader.unread());
  return refused("cannot read the Erlang term in its line " +
                 std::to_string(1 + std::count(text.begin(), text.end(), '\n')));
}

}  // namespace posthorn
