#include "node/config/otlp_config.hpp"

#include "base/letter_case.hpp"
#include "base/saved_text.hpp"
#include "broker/otlp/otlp_collector.hpp"

#include <cerrno>
#include <fstream>
#include <sstream>
#include <system_error>

namespace posthorn {

namespace {

result<void> read_otlp_headers(const std::filesystem::path& file, otlp_settings& into) {
  constexpr std::size_t file_size_max = std::size_t{64} << 10U;
  const auto wrong = [&file](const std::string& why) {
    return refused("cannot use otlp.headers_file " + file.string() + ": " + why);
  };
  std::ifstream in{file, std::ios::binary};
  std::string bytes(file_size_max + 1, '\0');
  if (in) in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  if (!in.is_open() || in.bad()) return wrong(std::generic_category().message(errno));
  bytes.resize(static_cast<std::size_t>(in.gcount()));
  if (bytes.size() > file_size_max) return wrong("it is longer than 64 KiB");
  const auto text = saved_text(bytes);
  if (!text) return wrong(text.error().text);
  std::istringstream lines{*text};
  std::string line;
  for (std::size_t number = 1; std::getline(lines, line); ++number) {
    if (line.ends_with('\r')) line.pop_back();
    const auto header = http::trimmed(line);
    if (header.empty() || header.starts_with('#')) continue;
    const auto colon = header.find(':');
    if (colon == std::string_view::npos)
      return wrong("line " + std::to_string(number) + " does not have the form `Name: value`");
    into.headers.emplace_back(http::trimmed(header.substr(0, colon)),
                              http::trimmed(header.substr(colon + 1)));
  }
  return {};
}

}  // namespace

result<otlp_settings> otlp_settings_of(const settings& chosen) {
  otlp_settings out{.endpoint = chosen.otlp_endpoint.text,
                    .ca_file = chosen.otlp_ca_file.value_or("").string(),
                    .service_name = chosen.otlp_service_name.text,
                    .interval = chosen.otlp_interval,
                    .timeout = chosen.otlp_timeout,
                    .queue_max = chosen.otlp_queue_max};
  if (chosen.otlp_headers_file) {
    if (auto loaded = read_otlp_headers(*chosen.otlp_headers_file, out); !loaded) return loaded.error();
  }
  if (auto checked = check_otlp_settings(out); !checked) return checked.error();
  return out;
}

}  // namespace posthorn
