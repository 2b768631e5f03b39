#include "node/config/setting_value.hpp"

#include "base/password_text.hpp"
#include "base/quantity.hpp"
#include "base/typed_text.hpp"
#include "base/url.hpp"
#include "node/config/endpoint_setting.hpp"
#include "node/config/login_setting.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <type_traits>
#include <utility>

namespace posthorn {

namespace {

constexpr std::array<std::pair<std::string_view, log_level>, 4> log_levels{{
    {"debug", log_level::debug},
    {"info", log_level::info},
    {"warning", log_level::warning},
    {"error", log_level::error},
}};

constexpr std::array<std::pair<std::string_view, log_format>, 2> log_formats{{
    {"text", log_format::text},
    {"json", log_format::json},
}};

constexpr std::array<std::pair<std::string_view, product_name>, 2> product_names{{
    {"RabbitMQ", product_name::rabbitmq},
    {"Posthorn", product_name::posthorn},
}};

constexpr std::array<std::pair<std::string_view, prefetch_scope>, 2> prefetch_scopes{{
    {"channel", prefetch_scope::channel},
    {"consumer", prefetch_scope::consumer},
}};

constexpr std::array<std::pair<std::string_view, definitions_time>, 2> definitions_times{{
    {"first_start", definitions_time::first_start},
    {"each_start", definitions_time::each_start},
}};

constexpr std::array<std::pair<std::string_view, password_hashing>, 2> password_hashings{{
    {"argon2id", password_hashing::argon2id},
    {"sha256", password_hashing::sha256},
}};

constexpr std::array<std::pair<std::string_view, certificate_check>, 3> certificate_checks{{
    {"none", certificate_check::none},
    {"peer", certificate_check::peer},
    {"required", certificate_check::required},
}};

constexpr std::array<std::pair<std::string_view, login_source>, 5> login_sources{{
    {"common_name", login_source::common_name},
    {"distinguished_name", login_source::distinguished_name},
    {"san_dns", login_source::san_dns},
    {"san_email", login_source::san_email},
    {"san_uri", login_source::san_uri},
}};

constexpr std::array<std::pair<std::string_view, dialect_name>, 2> dialect_names{{
    {"rabbitmq", dialect_name::rabbitmq},
    {"activemq", dialect_name::activemq},
}};

constexpr std::array<std::pair<std::string_view, websocket_frame_type>, 2> websocket_frame_types{{
    {"text", websocket_frame_type::text},
    {"binary", websocket_frame_type::binary},
}};

std::optional<std::uint64_t> whole_number(std::string_view text) {
  std::uint64_t number = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (failure != std::errc{} || end != text.data() + text.size() || text.empty()) return std::nullopt;
  return number;
}

std::optional<std::uint64_t> whole_number(const found_value& found) {
  if (const auto* number = std::get_if<std::int64_t>(&found.value)) {
    if (*number < 0) return std::nullopt;
    return static_cast<std::uint64_t>(*number);
  }
  if (found.text() == nullptr) return std::nullopt;
  return whole_number(*found.text());
}

std::optional<std::uint64_t> size_in_bytes(const found_value& found) {
  const auto* text = found.text();
  return text != nullptr ? size_from(*text) : whole_number(found);
}

template <class Enum, std::size_t N>
std::string names_of(const std::array<std::pair<std::string_view, Enum>, N>& names) {
  std::string out;
  for (std::size_t i = 0; i < N; ++i) {
    out += i == 0 ? "" : i + 1 == N ? " or " : ", ";
    out += '"' + std::string{names[i].first} + '"';
  }
  return out;
}

template <class Enum, std::size_t N>
std::optional<Enum> named(const found_value& found,
                          const std::array<std::pair<std::string_view, Enum>, N>& names) {
  if (found.text() == nullptr) return std::nullopt;
  for (const auto& [name, value] : names) {
    if (in_capitals(name) == in_capitals(*found.text())) return value;
  }
  return std::nullopt;
}

bool in_range(const setting& row, std::uint64_t number) { return number >= row.min && number <= row.max; }

// One overload per type that a setting may have. Each says nothing but whether the value is one; what was
// expected instead is said by `setting::expected`.
bool read(const setting&, const found_value& found, std::string& out) {
  const auto* text = found.text();
  if (text == nullptr || text->empty() || text->size() > 255) return false;
  if (!std::all_of(text->begin(), text->end(), [](char c) { return c > ' ' && c < '\x7f'; })) return false;
  out = *text;
  return true;
}

bool read(const setting&, const found_value& found, std::filesystem::path& out) {
  const auto* text = found.text();
  if (text == nullptr || text->empty()) return false;
  out = *text;
  return true;
}

bool read(const setting&, const found_value& found, object_name& out) {
  const auto* text = found.text();
  if (text == nullptr || text->empty() || text->size() > 255) return false;
  if (!std::all_of(text->begin(), text->end(),
                   [](char c) { return static_cast<unsigned char>(c) >= ' ' && c != '\x7f'; }))
    return false;
  out.text = *text;
  return true;
}

bool read(const setting&, const found_value& found, std::optional<secret>& out) {
  if (found.text() == nullptr || password_fault(*found.text())) return false;
  out = secret{*found.text()};
  return true;
}

bool read(const setting&, const found_value& found, listen_address& out) {
  if (found.text() == nullptr) return false;
  std::string_view text = *found.text();
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) return false;
  const auto port = whole_number(text.substr(colon + 1));
  if (!port || *port > 65535) return false;
  std::string_view host = text.substr(0, colon);
  if (host.starts_with('[')) {
    if (!host.ends_with(']') || host.size() < 4) return false;
    host = host.substr(1, host.size() - 2);
  } else if (host.find(':') != std::string_view::npos) {
    return false;  // an IPv6 address without its brackets: which colon begins the port?
  }
  if (host.find_first_of(" \t/[]") != std::string_view::npos) return false;
  out = {std::string{host}, static_cast<std::uint16_t>(*port)};
  return true;
}

bool read(const setting& row, const found_value& found, std::uint64_t& out) {
  const auto number = whole_number(found);
  if (!number || !in_range(row, *number)) return false;
  out = *number;
  return true;
}

bool read(const setting& row, const found_value& found, std::chrono::seconds& out) {
  auto number = whole_number(found);
  if (const auto time = found.text() != nullptr ? duration_from(*found.text()) : std::nullopt) {
    if (time->count() % 1000 != 0) return false;
    number = static_cast<std::uint64_t>(time->count() / 1000);
  }
  if (!number || !in_range(row, *number)) return false;
  out = std::chrono::seconds{static_cast<std::int64_t>(*number)};
  return true;
}

bool read(const setting& row, const found_value& found, std::chrono::milliseconds& out) {
  if (found.text() == nullptr) return false;
  const auto time = duration_from(*found.text());
  if (!time || !in_range(row, static_cast<std::uint64_t>(time->count()))) return false;
  out = *time;
  return true;
}

bool read(const setting& row, const found_value& found, byte_size& out) {
  const auto number = size_in_bytes(found);
  if (!number || !in_range(row, *number)) return false;
  out = {*number};
  return true;
}

bool read(const setting& row, const found_value& found, std::optional<byte_size>& out) {
  if (found.text() != nullptr && *found.text() == "auto") {
    out.reset();
    return true;
  }
  byte_size size;
  if (!read(row, found, size)) return false;
  out = size;
  return true;
}

// The text "none" stands for no value.
template <class Value>
bool read_unless_none(const setting& row, const found_value& found, std::optional<Value>& out) {
  if (found.text() != nullptr && *found.text() == "none") {
    out.reset();
    return true;
  }
  Value value;
  if (!read(row, found, value)) return false;
  out = std::move(value);
  return true;
}

bool read(const setting& row, const found_value& found, std::optional<listen_address>& out) {
  return read_unless_none(row, found, out);
}

bool read(const setting& row, const found_value& found, std::optional<std::filesystem::path>& out) {
  return read_unless_none(row, found, out);
}

bool read(const setting& row, const found_value& found, std::optional<object_name>& out) {
  return read_unless_none(row, found, out);
}

bool read(const setting& row, const found_value& found, protocol_address& out) {
  protocol_address value{found.text() != nullptr && *found.text() == "auto"};
  if (!value.is_auto && !read(row, found, value.at)) return false;
  out = std::move(value);
  return true;
}

bool read(const setting& row, const found_value& found, url_path& out) {
  const auto* text = found.text();
  return text != nullptr && text->starts_with('/') && text->find_first_of("?#") == std::string::npos &&
         read(row, found, out.text);
}

bool read(const setting& row, const found_value& found, metrics_address& out) {
  using enum metrics_address::where;
  if (found.text() == nullptr) return false;
  listen_address at;
  if (*found.text() == "auto" || *found.text() == "none") {
    out = {*found.text() == "auto" ? with_http : nowhere, {}};
    return true;
  }
  if (!read(row, found, at)) return false;
  out = {elsewhere, std::move(at)};
  return true;
}

// "https://ops.example.org, http://10.0.0.7:8080", as a browser writes them in the header Origin; or "*".
bool read(const setting&, const found_value& found, site_list& out) {
  if (found.text() == nullptr) return false;
  std::vector<std::string> sites;
  for (std::string_view left = *found.text(); !left.empty();) {
    const auto end = std::min(left.find(','), left.size());
    auto one = left.substr(0, end);
    left.remove_prefix(std::min(end + 1, left.size()));
    one.remove_prefix(std::min(one.find_first_not_of(' '), one.size()));
    one = one.substr(0, one.find_last_not_of(' ') + 1);
    const bool is_site = (one.starts_with("http://") || one.starts_with("https://")) &&
                         one.find_first_of("/ \t", one.find("://") + 3) == std::string_view::npos &&
                         one.size() > one.find("://") + 3;
    if (one == "none" && sites.empty() && left.empty()) break;
    if (!is_site && one != "*") return false;
    sites.emplace_back(one);
  }
  out.sites = std::move(sites);
  return true;
}

bool read(const setting&, const found_value& found, network_list& out) {
  if (found.text() == nullptr) return false;
  auto networks = amqp091::parse_networks(*found.text());
  if (!networks) return false;
  out.networks = std::move(*networks);
  return true;
}

// "0.6" and "60 %". A number without a point is one of bytes.
std::optional<double> part_from(std::string_view text) {
  const bool is_percentage = text.ends_with('%');
  if (is_percentage) text.remove_suffix(1);
  while (text.ends_with(' ')) text.remove_suffix(1);
  double out = 0;
  const auto* const end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), end, out);
  if (read.ec != std::errc{} || read.ptr != end) return std::nullopt;
  if (!is_percentage && text.find('.') == std::string_view::npos) return std::nullopt;
  return is_percentage ? out / 100 : out;
}

// "off", a fraction, or a size.
bool read(const setting& row, const found_value& found, memory_limit& out) {
  const auto* text = found.text();
  if (text != nullptr && *text == "off") {
    out = {};
    return true;
  }
  double fraction = 0;
  if (const auto* number = std::get_if<double>(&found.value)) {
    fraction = *number;
  } else if (const auto part = text == nullptr ? std::nullopt : part_from(*text)) {
    fraction = *part;
  } else {
    byte_size size;
    if (!read(row, found, size)) return false;
    out = {0, size.bytes};
    return true;
  }
  if (!(fraction > 0 && fraction <= 1)) return false;
  out = {fraction, 0};
  return true;
}

template <class Enum, std::size_t N>
bool read_named(const found_value& found, const std::array<std::pair<std::string_view, Enum>, N>& names,
                Enum& out) {
  const auto value = named(found, names);
  if (value) out = *value;
  return value.has_value();
}

bool read(const setting&, const found_value& found, certificate_check& out) {
  return read_named(found, certificate_checks, out);
}
bool read(const setting&, const found_value& found, login_source& out) {
  return read_named(found, login_sources, out);
}
bool read(const setting&, const found_value& found, std::optional<login_source>& out) {
  const auto value = named(found, login_sources);
  if (!value && (found.text() == nullptr || *found.text() != "none")) return false;
  out = value;
  return true;
}
bool read(const setting&, const found_value& found, log_level& out) {
  return read_named(found, log_levels, out);
}
bool read(const setting&, const found_value& found, log_format& out) {
  return read_named(found, log_formats, out);
}
bool read(const setting&, const found_value& found, password_hashing& out) {
  return read_named(found, password_hashings, out);
}
bool read(const setting&, const found_value& found, definitions_time& out) {
  return read_named(found, definitions_times, out);
}
bool read(const setting&, const found_value& found, product_name& out) {
  return read_named(found, product_names, out);
}
bool read(const setting&, const found_value& found, prefetch_scope& out) {
  return read_named(found, prefetch_scopes, out);
}
bool read(const setting&, const found_value& found, dialect_name& out) {
  return read_named(found, dialect_names, out);
}
bool read(const setting&, const found_value& found, websocket_frame_type& out) {
  return read_named(found, websocket_frame_types, out);
}

bool read(const setting&, const found_value& found, bool& out) {
  constexpr std::array<std::pair<std::string_view, bool>, 2> truths{{{"true", true}, {"false", false}}};
  const auto* typed = std::get_if<bool>(&found.value);
  if (typed != nullptr) out = *typed;
  return typed != nullptr || read_named(found, truths, out);
}

// What stands behind the kind is checked when the node starts.
bool read(const setting&, const found_value& found, discovery_source& out) {
  const auto* text = found.text();
  if (text == nullptr || text->size() > 2048) return false;
  const auto kind = text->substr(0, text->find(':') + 1);
  const bool is_known = kind == "dns:" || kind == "srv:" || kind == "etcd:" || kind == "kubernetes:";
  if (!is_known && *text != "none") return false;
  if (!std::all_of(text->begin(), text->end(), [](char c) { return c > ' ' && c < '\x7f'; })) return false;
  out.text = is_known ? *text : "";
  return true;
}

// The rest of the URL is checked when the node starts.
bool read(const setting&, const found_value& found, collector_url& out) {
  const auto* text = found.text();
  if (text == nullptr) return false;
  const bool is_url = text->starts_with("http://") || text->starts_with("https://");
  if (!is_url && *text != "none") return false;
  out.text = is_url ? *text : "";
  return true;
}

// The addresses come with commas between them, or as a list of TOML. One that is named twice counts once.
bool read(const setting& row, const found_value& found, address_list& out) {
  const auto* list = std::get_if<std::vector<std::string>>(&found.value);
  if (list == nullptr && found.text() == nullptr) return false;
  const auto words = list != nullptr ? *list : words_of(*found.text());
  address_list all;
  for (const auto& word : words) {
    listen_address one;
    if (word == "none" && words.size() == 1) break;
    if (!read(row, value_from_text(word), one) || one.port == 0 || one.host == "*") return false;
    if (std::find(all.begin(), all.end(), one) == all.end()) all.push_back(std::move(one));
  }
  out = std::move(all);
  return true;
}

bool read(const setting&, const found_value& found, endpoint_settings& out) {
  if (found.text() == nullptr) return false;
  auto all = parse_endpoints(*found.text());
  if (all) out = std::move(*all);
  return all.has_value();
}

bool read(const setting&, const found_value& found, std::optional<std::string>& out) {
  std::string text;
  if (!read_value(found, text)) return false;
  out = text == "none" ? std::nullopt : std::optional{text};
  return true;
}

bool read(const setting&, const found_value& found, string_list_setting& out) {
  return read_value(found, out);
}
bool read(const setting&, const found_value& found, string_map_setting& out) {
  return read_value(found, out);
}

bool read(const setting&, const found_value& found, std::vector<ldap_grant>& out) {
  auto all = read_ldap_grants(found);
  if (all) out = std::move(*all);
  return all.has_value();
}

}  // namespace

bool read_value(const found_value& found, listen_address& out) { return read(setting{}, found, out); }
bool read_value(const found_value& found, object_name& out) { return read(setting{}, found, out); }
bool read_value(const found_value& found, bool& out) { return read(setting{}, found, out); }

bool read_value(const found_value& found, std::string& out) {
  const auto* text = found.text();
  if (text == nullptr || text->size() > 4096 || (!text->empty() && password_fault(*text))) return false;
  out = *text;
  return true;
}

std::string rejection_of(const setting& row, const found_value& found) {
  if (std::holds_alternative<std::vector<ldap_grant> settings::*>(row.member)) {
    if (const auto all = read_ldap_grants(found); !all) return all.error().text;
  }
  if (std::holds_alternative<endpoint_settings settings::*>(row.member) && found.text() != nullptr) {
    if (const auto all = parse_endpoints(*found.text()); !all) return all.error().text;
  }
  return "expected " + row.expected();
}

std::string toml_string(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    if (c == '"' || c == '\\') {
      out += {'\\', c};
    } else if (const auto octet = static_cast<unsigned char>(c); octet < 0x20 || octet == 0x7F) {
      constexpr std::string_view digits = "0123456789ABCDEF";
      out += "\\u00";
      out += {digits[octet >> 4U], digits[octet & 15U]};
    } else {
      out += c;
    }
  }
  return out + '"';
}

namespace {

// The values as a configuration file writes them.
std::string show(const std::string& value) { return toml_string(value); }
std::string show(const std::filesystem::path& value) { return toml_string(value.string()); }
std::string show(const listen_address& value) { return toml_string(to_string(value)); }
std::string show(std::uint64_t value) { return std::to_string(value); }
std::string show(std::chrono::seconds value) { return std::to_string(value.count()); }
std::string show(std::chrono::milliseconds value) { return toml_string(duration_text(value)); }
std::string show(byte_size value) {
  const std::string text = size_text(value.bytes);
  return text.find(' ') == std::string::npos ? text : toml_string(text);
}
std::string show(const std::optional<byte_size>& value) { return value ? show(*value) : toml_string("auto"); }
std::string show(const std::optional<listen_address>& value) {
  return value ? show(*value) : toml_string("none");
}
std::string show(const metrics_address& value) {
  using enum metrics_address::where;
  return value.kind == elsewhere ? show(value.at) : toml_string(value.kind == nowhere ? "none" : "auto");
}
std::string show(bool value) { return value ? "true" : "false"; }
std::string show(const address_list& value) {
  std::string out;
  for (const auto& one : value) out += (out.empty() ? "" : ", ") + to_string(one);
  return toml_string(out.empty() ? "none" : out);
}
std::string show(const discovery_source& value) {
  return toml_string(value.text.empty() ? "none" : value.text);
}
std::string show(const collector_url& value) { return toml_string(value.text.empty() ? "none" : value.text); }
std::string show(const site_list& value) {
  std::string out;
  for (const auto& site : value.sites) out += (out.empty() ? "" : ", ") + site;
  return toml_string(out.empty() ? "none" : out);
}
std::string show(const std::optional<std::filesystem::path>& value) {
  return value ? show(*value) : toml_string("none");
}
std::string show(const network_list& value) { return toml_string(amqp091::to_string(value.networks)); }
std::string show(const memory_limit& value) {
  if (value.bytes != 0) return show(byte_size{value.bytes});
  if (value.fraction == 0) return toml_string("off");
  std::array<char, 32> digits{};
  const auto written = std::to_chars(digits.data(), digits.data() + digits.size(), value.fraction);
  std::string out{digits.data(), written.ptr};
  return out.find('.') == std::string::npos ? out + ".0" : out;
}
template <class Enum, std::size_t N>
std::string name_of(Enum value, const std::array<std::pair<std::string_view, Enum>, N>& names) {
  for (const auto& [name, named_value] : names) {
    if (named_value == value) return toml_string(name);
  }
  return {};
}
std::string show(certificate_check value) { return name_of(value, certificate_checks); }
std::string show(login_source value) { return name_of(value, login_sources); }
std::string show(const std::optional<login_source>& value) {
  return value ? show(*value) : toml_string("none");
}
std::string show(definitions_time value) { return name_of(value, definitions_times); }
std::string show(password_hashing value) { return name_of(value, password_hashings); }
std::string show(const object_name& value) { return toml_string(value.text); }
std::string show(const std::optional<secret>& value) {
  return value ? toml_string("(not shown)") : toml_string("none");
}
std::string show(product_name value) { return name_of(value, product_names); }
std::string show(prefetch_scope value) { return name_of(value, prefetch_scopes); }
std::string show(dialect_name value) { return name_of(value, dialect_names); }
std::string show(websocket_frame_type value) { return name_of(value, websocket_frame_types); }
std::string show(const std::optional<object_name>& value) {
  return toml_string(value ? value->text : "none");
}
std::string show(const protocol_address& value) {
  return value.is_auto ? toml_string("auto") : show(value.at);
}
std::string show(const url_path& value) { return toml_string(value.text); }
std::string show(const endpoint_settings& value) { return endpoints_as_toml(value); }
std::string show(const std::optional<std::string>& value) { return toml_string(value.value_or("none")); }
std::string show(const string_list_setting& value) { return as_toml(value); }
std::string show(const string_map_setting& value) { return as_toml(value); }
std::string show(const std::vector<ldap_grant>& value) { return as_toml(value); }
std::string show(log_level value) { return toml_string(to_string(value)); }
std::string show(log_format value) { return toml_string(value == log_format::json ? "json" : "text"); }

// A path, a name or a password may hold any character. In all else, what is no plain space was not meant.
template <class Value>
constexpr bool is_free_text =
    std::is_same_v<Value, std::vector<ldap_grant>> || std::is_same_v<Value, string_map_setting> ||
    std::is_same_v<Value, std::filesystem::path> ||
    std::is_same_v<Value, std::optional<std::filesystem::path>> || std::is_same_v<Value, object_name> ||
    std::is_same_v<Value, std::optional<object_name>> || std::is_same_v<Value, std::optional<secret>>;

}  // namespace

found_value value_from_text(std::string_view text) {
  return {std::string{text}, false, '"' + std::string{text} + '"'};
}

std::string shown_value(const setting& row, const settings& values) {
  return without_url_passwords(std::visit([&](auto member) { return show(values.*member); }, row.member));
}

bool assign(const setting& row, const found_value& found, settings& values) {
  return std::visit(
      [&](auto member) {
        auto& to = values.*member;
        if (is_free_text<std::remove_reference_t<decltype(to)>> || found.text() == nullptr) {
          return read(row, found, to);
        }
        auto plain = found;
        plain.value = with_plain_spaces(*found.text());
        return read(row, plain, to);
      },
      row.member);
}

std::string to_string(const listen_address& address) {
  const bool is_v6 = address.host.find(':') != std::string::npos;
  return (is_v6 ? '[' + address.host + ']' : address.host) + ':' + std::to_string(address.port);
}

std::string_view to_string(log_level level) noexcept {
  for (const auto& [name, value] : log_levels) {
    if (value == level) return name;
  }
  return "info";
}

std::string setting::expected() const {
  const setting& row = *this;
  return std::visit(
      [&](auto chosen) -> std::string {
        using type = std::remove_reference_t<decltype(std::declval<settings&>().*chosen)>;
        if constexpr (std::is_same_v<type, std::string>) {
          return "a name of 1 to 255 visible ASCII characters without spaces";
        } else if constexpr (std::is_same_v<type, std::filesystem::path>) {
          return "a path";
        } else if constexpr (std::is_same_v<type, listen_address>) {
          return R"(HOST:PORT, such as "*:5672", "127.0.0.1:5672" or "[::1]:5672")";
        } else if constexpr (std::is_same_v<type, std::uint64_t>) {
          return "a whole number from " + std::to_string(row.min) + " to " + std::to_string(row.max);
        } else if constexpr (std::is_same_v<type, std::chrono::seconds>) {
          return "a whole number of seconds from " + std::to_string(row.min) + " to " +
                 std::to_string(row.max);
        } else if constexpr (std::is_same_v<type, std::chrono::milliseconds>) {
          const auto shown = [](std::uint64_t ms) {
            return duration_text(std::chrono::milliseconds{static_cast<std::int64_t>(ms)});
          };
          return R"(a duration with a unit, such as "10 s" or "2 h", from )" + shown(row.min) + " to " +
                 shown(row.max);
        } else if constexpr (std::is_same_v<type, byte_size>) {
          return R"(a size in bytes, or with a unit, such as "16 MiB" or "2 GB", from )" +
                 size_text(row.min) + " to " + size_text(row.max);
        } else if constexpr (std::is_same_v<type, std::optional<byte_size>>) {
          return R"("auto", or a size in bytes, or with a unit, such as "16 MiB" or "2 GB", from )" +
                 size_text(row.min) + " to " + size_text(row.max);
        } else if constexpr (std::is_same_v<type, std::optional<listen_address>>) {
          return R"("none", or HOST:PORT)";
        } else if constexpr (std::is_same_v<type, metrics_address>) {
          return R"("auto", "none", or HOST:PORT, such as "*:15692")";
        } else if constexpr (std::is_same_v<type, protocol_address>) {
          return R"("auto", "none", or HOST:PORT)";
        } else if constexpr (std::is_same_v<type, endpoint_settings>) {
          return R"("none", tables [[zmtp.endpoint]], or a comma-separated list of HOST:PORT?KEY=VALUE&KEY=VALUE)";
        } else if constexpr (std::is_same_v<type, std::optional<std::string>>) {
          return R"("none", or a string of up to 4096 bytes)";
        } else if constexpr (std::is_same_v<type, string_list_setting>) {
          return "an array of strings, or a comma-separated list";
        } else if constexpr (std::is_same_v<type, string_map_setting>) {
          return "a table of strings, or a comma-separated list of KEY=VALUE";
        } else if constexpr (std::is_same_v<type, std::vector<ldap_grant>>) {
          return "tables [[auth.ldap.grant]], or an array of inline tables";
        } else if constexpr (std::is_same_v<type, url_path>) {
          return R"(a URL path, such as "/ws")";
        } else if constexpr (std::is_same_v<type, dialect_name>) {
          return names_of(dialect_names);
        } else if constexpr (std::is_same_v<type, websocket_frame_type>) {
          return names_of(websocket_frame_types);
        } else if constexpr (std::is_same_v<type, std::optional<object_name>>) {
          return R"("none", or a name of 1 to 255 bytes without control characters)";
        } else if constexpr (std::is_same_v<type, address_list>) {
          return R"("none", or a comma-separated list of HOST:PORT, such as "mq1:25672, mq2:25672")";
        } else if constexpr (std::is_same_v<type, discovery_source>) {
          return R"("none", "dns:NAME", "srv:NAME", "etcd:URL/PREFIX" or "kubernetes:SERVICE")";
        } else if constexpr (std::is_same_v<type, collector_url>) {
          return R"("none", or an http or https URL, such as "http://localhost:4318")";
        } else if constexpr (std::is_same_v<type, bool>) {
          return "true or false";
        } else if constexpr (std::is_same_v<type, site_list>) {
          return R"("none", "*", or a comma-separated list of origins, such as "https://ops.example.org")";
        } else if constexpr (std::is_same_v<type, std::optional<std::filesystem::path>>) {
          return R"("none", or a path)";
        } else if constexpr (std::is_same_v<type, network_list>) {
          return R"("none", or a comma-separated list of addresses and networks, such as "10.0.0.0/8, ::1")";
        } else if constexpr (std::is_same_v<type, memory_limit>) {
          return R"("off", a fraction of the available memory, such as 0.6, or a size such as "2 GB", from )" +
                 size_text(row.min) + " to " + size_text(row.max);
        } else if constexpr (std::is_same_v<type, certificate_check>) {
          return names_of(certificate_checks);
        } else if constexpr (std::is_same_v<type, login_source>) {
          return names_of(login_sources);
        } else if constexpr (std::is_same_v<type, std::optional<login_source>>) {
          return R"("none", )" + names_of(login_sources);
        } else if constexpr (std::is_same_v<type, product_name>) {
          return names_of(product_names);
        } else if constexpr (std::is_same_v<type, prefetch_scope>) {
          return names_of(prefetch_scopes);
        } else if constexpr (std::is_same_v<type, definitions_time>) {
          return names_of(definitions_times);
        } else if constexpr (std::is_same_v<type, password_hashing>) {
          return names_of(password_hashings);
        } else if constexpr (std::is_same_v<type, object_name>) {
          return "a name of 1 to 255 bytes without control characters";
        } else if constexpr (std::is_same_v<type, std::optional<secret>>) {
          if (row.key == "key_command") return "one line";
          return "a non-empty password without control characters";
        } else if constexpr (std::is_same_v<type, log_level>) {
          return names_of(log_levels);
        } else {
          return names_of(log_formats);
        }
      },
      member);
}

}  // namespace posthorn
