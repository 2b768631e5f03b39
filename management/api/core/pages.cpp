#include "management/api/core/pages.hpp"

#include "net/http/compression.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <system_error>
#include <utility>

namespace posthorn::http {
namespace {

constexpr std::string_view first_page = "/index.html";
constexpr std::uintmax_t page_file_max = std::uintmax_t{8} << 20;

constexpr std::array<std::pair<std::string_view, std::string_view>, 5> page_headers{{
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
     "form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"},
    {"X-Content-Type-Options", "nosniff"},
    {"Referrer-Policy", "no-referrer"},
    {"Cross-Origin-Opener-Policy", "same-origin"},
    {"Cross-Origin-Resource-Policy", "same-origin"},
}};

response page_response(unsigned status, std::string_view type, std::string body, bool is_immutable = false) {
  response out{status, std::string{type}, std::move(body), {}};
  for (const auto& [name, value] : page_headers) out.headers.emplace_back(name, value);
  out.headers.emplace_back("Cache-Control",
                           is_immutable ? "public, max-age=31536000, immutable" : "no-cache");
  return out;
}

response page_text(unsigned status, std::string_view sentence) {
  return page_response(status, "text/plain; charset=utf-8", std::string{sentence} + '\n');
}

std::string_view first_part_of(std::string_view path) { return path.substr(0, path.find('/', 1)); }

// A file that is missing, rather than a place inside the application: it stands where files stand.
bool looks_like_file(std::string_view path) {
  return path.find('/', 1) == std::string_view::npos && path.find('.') != std::string_view::npos;
}

std::string_view type_of_file(const std::filesystem::path& file) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 9> types{{
      {".html", "text/html; charset=utf-8"},
      {".js", "text/javascript; charset=utf-8"},
      {".css", "text/css; charset=utf-8"},
      {".svg", "image/svg+xml"},
      {".png", "image/png"},
      {".ico", "image/x-icon"},
      {".json", "application/json"},
      {".map", "application/json"},
      {".txt", "text/plain; charset=utf-8"},
  }};
  const auto extension = file.extension().string();
  for (const auto& [known, type] : types) {
    if (known == extension) return type;
  }
  return "application/octet-stream";
}

// FNV-1a: it has to differ, and nothing depends on it.
std::string version_of_assets(std::span<const dashboard::asset> assets) {
  std::uint32_t hash = 2166136261U;
  const auto add = [&](unsigned char octet) { hash = (hash ^ octet) * 16777619U; };
  for (const auto& one : assets) {
    for (const char c : one.path) add(static_cast<unsigned char>(c));
    for (const auto octet : one.gzip) add(octet);
  }
  constexpr std::string_view digits = "0123456789abcdef";
  std::string out;
  for (int shift = 28; shift >= 0; shift -= 4) out += digits[(hash >> static_cast<unsigned>(shift)) & 15U];
  return out;
}

}  // namespace

dashboard_pages::dashboard_pages(std::span<const dashboard::asset> assets)
    : assets_{assets}, version_{version_of_assets(assets)} {}

dashboard_pages::dashboard_pages(std::filesystem::path folder) : version_{"folder"} {
  std::error_code failed;
  auto real = std::filesystem::canonical(folder, failed);
  folder_ = failed ? std::move(folder) : std::move(real);
}

bool dashboard_pages::is_page(std::string_view path) {
  constexpr std::array<std::string_view, 4> others{"/api", "/metrics", "/healthz", "/live"};
  return std::find(others.begin(), others.end(), first_part_of(path)) == others.end();
}

response dashboard_pages::show(const request& asked) const {
  if (!asked.is_read()) {
    auto out = page_text(405, "Pages are read-only: only GET and HEAD are allowed.");
    out.headers.emplace_back("Allow", "GET, HEAD");
    return out;
  }
  if (!percent_decoded(asked.path)) return page_text(400, "The path is not percent-encoded correctly.");
  return folder_ ? file_answer(asked) : asset_answer(asked);
}

response dashboard_pages::asset_answer(const request& asked) const {
  if (assets_.empty()) {
    return page_text(asked.path == "/" ? 200 : 404,
                     "This node was built without its dashboard (build it with -Ddashboard=enabled). The "
                     "management API is at /api, the health at /healthz, the metrics at /metrics.");
  }
  const auto find = [this](std::string_view path) {
    return std::find_if(assets_.begin(), assets_.end(), [&](const auto& one) { return one.path == path; });
  };
  auto found = find(asked.path);
  if (found == assets_.end()) {
    const bool is_in_folder = std::any_of(assets_.begin(), assets_.end(), [&](const auto& one) {
      return one.path.find('/', 1) != std::string_view::npos &&
             first_part_of(one.path) == first_part_of(asked.path);
    });
    if (is_in_folder || looks_like_file(asked.path)) return page_text(404, "There is no such file.");
    found = find(first_page);
  }
  if (found == assets_.end()) return page_text(404, "There is no such page.");
  const std::string_view packed{reinterpret_cast<const char*>(found->gzip.data()), found->gzip.size()};
  const bool stays_packed = accepts_gzip(asked.accept_encoding);
  auto body = stays_packed ? std::optional{std::string{packed}} : gunzipped(packed);
  if (!body) return page_text(500, "The node's copy of this file is damaged.");
  auto out = page_response(200, found->type, std::move(*body), found->immutable);
  if (stays_packed) out.headers.emplace_back("Content-Encoding", "gzip");
  out.headers.emplace_back("Vary", "Accept-Encoding");
  return out;
}

// Links are followed before it is looked where the file is, so that none leads out of the folder.
response dashboard_pages::file_answer(const request& asked) const {
  const auto path = percent_decoded(asked.path);
  if (!path || path->find('\0') != std::string::npos) return page_text(400, "The path is invalid.");
  const auto open = [this](std::string_view wanted) -> std::optional<std::filesystem::path> {
    std::error_code failed;
    const auto real = std::filesystem::canonical(*folder_ / wanted.substr(1), failed);
    if (failed || !std::filesystem::is_regular_file(real, failed)) return std::nullopt;
    const auto [inside, rest] = std::mismatch(folder_->begin(), folder_->end(), real.begin(), real.end());
    if (inside != folder_->end() || std::filesystem::file_size(real, failed) > page_file_max)
      return std::nullopt;
    return real;
  };
  auto file = open(*path);
  if (!file && looks_like_file(*path)) return page_text(404, "There is no such file.");
  if (!file) file = open(first_page);
  if (!file) return page_text(404, "There is no index.html in the folder of --dashboard-dir.");
  std::ifstream in{*file, std::ios::binary};
  return page_response(200, type_of_file(*file),
                       std::string{std::istreambuf_iterator<char>{in}, std::istreambuf_iterator<char>{}});
}

}  // namespace posthorn::http
