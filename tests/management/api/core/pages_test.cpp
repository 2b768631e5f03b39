#include "management/api/core/pages.hpp"

#include "net/http/compression.hpp"

#include <unistd.h>
#include <catch2/catch_test_macros.hpp>

#include <array>
#include <filesystem>
#include <fstream>
#include <string>

namespace pages_test {

using namespace posthorn;
using namespace posthorn::http;

namespace {

constexpr std::array<unsigned char, 3> html{'a', 'b', 'c'}, script{'d', 'e', 'f'};
constexpr std::array<dashboard::asset, 3> assets{{
    {"/app-1234.js", "text/javascript", script, true},
    {"/fonts/a.woff", "font/woff", script, true},
    {"/index.html", "text/html", html, false},
}};

request asking(std::string path, std::string accepted = "gzip, br", std::string method = "GET") {
  request out;
  out.method = std::move(method);
  out.path = std::move(path);
  out.accept_encoding = std::move(accepted);
  return out;
}

std::string header_of(const response& of, std::string_view name) {
  for (const auto& [known, value] : of.headers) {
    if (known == name) return value;
  }
  return {};
}

struct folder {
  folder() {
    std::filesystem::create_directories(path / "site/sub");
    write("site/index.html", "first");
    write("site/app.js", "script");
    write("site/sub/note.txt", "note");
    write("secret", "secret");
    std::filesystem::create_symlink(path / "secret", path / "site/link.txt");
    std::filesystem::create_directory_symlink(path, path / "site/up");
  }
  ~folder() { std::filesystem::remove_all(path); }
  void write(const std::string& name, const std::string& text) const { std::ofstream{path / name} << text; }

  std::filesystem::path path =
      std::filesystem::temp_directory_path() / ("posthorn-pages-" + std::to_string(::getpid()));
};

}  // namespace

TEST_CASE("files are served compressed, and every other path is a place in the application",
          "[http][pages]") {
  const dashboard_pages pages{assets};
  for (const auto* path :
       {"/", "/index.html", "/queues", "/queues/shop/orders.dead", "/supervision/vhosts/%2F"}) {
    const auto got = pages.show(asking(path));
    CHECK(got.status == 200);
    CHECK(got.body == "abc");
    CHECK(got.content_type == "text/html");
    CHECK(header_of(got, "Content-Encoding") == "gzip");
    CHECK(header_of(got, "Cache-Control") == "no-cache");
  }
  const auto got = pages.show(asking("/app-1234.js"));
  CHECK(got.body == "def");
  CHECK(header_of(got, "Cache-Control").find("immutable") != std::string::npos);
}

TEST_CASE("a file that is not there any more is not the first page", "[http][pages]") {
  const dashboard_pages pages{assets};
  CHECK(pages.show(asking("/app-old.js")).status == 404);
  CHECK(pages.show(asking("/fonts/b.woff")).status == 404);
  CHECK(pages.show(asking("/favicon.ico")).status == 404);
}

TEST_CASE("a client that does not accept gzip gets the file unpacked", "[http][pages]") {
  const std::string text(100'000, 'x'), packed = gzipped(text);
  const std::array<dashboard::asset, 1> one{
      {{"/index.html",
        "text/html",
        {reinterpret_cast<const unsigned char*>(packed.data()), packed.size()},
        false}}};
  const dashboard_pages pages{one};
  for (const auto* accepted : {"", "identity", "br", "gzip;q=0", "gzip; q=0.000", "*;q=0", "gzipped"}) {
    const auto got = pages.show(asking("/", accepted));
    CHECK(got.status == 200);
    CHECK(got.body == text);
    CHECK(header_of(got, "Content-Encoding").empty());
  }
  for (const auto* accepted : {"gzip", "br, gzip;q=0.5", "*", "deflate , x-gzip"})
    CHECK(pages.show(asking("/", accepted)).body == packed);
}

TEST_CASE("every answer of a page forbids what other sites could do with it", "[http][pages]") {
  const dashboard_pages pages{assets};
  for (const auto* path : {"/", "/app-1234.js", "/none.js"}) {
    const auto got = pages.show(asking(path));
    CHECK(
        header_of(got, "Content-Security-Policy") ==
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
        "form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'");
    CHECK(header_of(got, "X-Content-Type-Options") == "nosniff");
    CHECK(header_of(got, "Referrer-Policy") == "no-referrer");
    CHECK(header_of(got, "Cross-Origin-Opener-Policy") == "same-origin");
  }
}

TEST_CASE("a node without a dashboard says so", "[http][pages]") {
  const dashboard_pages pages{std::span<const dashboard::asset>{}};
  const auto got = pages.show(asking("/", ""));
  CHECK(got.status == 200);
  CHECK(got.body.find("without its dashboard") != std::string::npos);
  CHECK(pages.show(asking("/queues")).status == 404);
}

TEST_CASE("pages are only read", "[http][pages]") {
  const auto got = dashboard_pages{assets}.show(asking("/", "gzip", "POST"));
  CHECK(got.status == 405);
  CHECK(header_of(got, "Allow") == "GET, HEAD");
}

TEST_CASE("the management API has its own paths", "[http][pages]") {
  for (const auto* path : {"/api", "/api/queues", "/metrics", "/metrics/detailed", "/healthz", "/live"})
    CHECK_FALSE(dashboard_pages::is_page(path));
  for (const auto* path : {"/", "/apis", "/lively", "/queues/api"}) CHECK(dashboard_pages::is_page(path));
}

TEST_CASE("another dashboard has another version", "[http][pages]") {
  CHECK(dashboard_pages{assets}.version().size() == 8);
  CHECK(dashboard_pages{assets}.version() != dashboard_pages{std::span{assets}.first(1)}.version());
}

TEST_CASE("a folder is served as it is now, and nothing outside of it", "[http][pages]") {
  const folder on_disk;
  const dashboard_pages pages{on_disk.path / "site"};
  CHECK(pages.show(asking("/", "")).body == "first");
  CHECK(pages.show(asking("/app.js")).body == "script");
  CHECK(pages.show(asking("/app.js")).content_type.starts_with("text/javascript"));
  CHECK(header_of(pages.show(asking("/app.js")), "X-Content-Type-Options") == "nosniff");
  CHECK(pages.show(asking("/sub/note.txt")).body == "note");
  CHECK(pages.show(asking("/queues/a")).body == "first");
  on_disk.write("site/index.html", "second");
  CHECK(pages.show(asking("/")).body == "second");
  for (const auto* path : {"/../secret", "/%2e%2e/secret", "/..%2Fsecret", "/sub/../../secret", "/link.txt",
                           "/up/secret", "//etc/passwd", "/%2Fetc%2Fpasswd", "/%00", "/%zz"}) {
    INFO(path);
    const auto got = pages.show(asking(path));
    CHECK(got.body.find("secret") == std::string::npos);
    CHECK(got.body.find("root:") == std::string::npos);
  }
}

}  // namespace pages_test
