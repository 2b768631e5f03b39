// Serves the dashboard's files: those embedded in the program or, during development, those in a directory.
//
// A path that is not a file, such as /queues/shop/orders.dead, is a route of the application and returns its
// index page. Responses carry security headers that keep foreign content and other sites from acting in the
// application.
//
// Threads   any, several at a time.
#pragma once

#include "dashboard/assets.hpp"
#include "net/http/message.hpp"

#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn::http {

class dashboard_pages {
public:
  explicit dashboard_pages(std::span<const dashboard::asset> assets = dashboard::assets());
  // Serves the files in a directory, and rereads them for each request.
  explicit dashboard_pages(std::filesystem::path folder);

  [[nodiscard]] response show(const request& asked) const;
  // Changes whenever the files change.
  [[nodiscard]] const std::string& version() const noexcept { return version_; }

  // Returns true if the path belongs to the dashboard, and not to the management API, the metrics or the
  // health checks.
  [[nodiscard]] static bool is_page(std::string_view path);

private:
  [[nodiscard]] response asset_answer(const request& asked) const;
  [[nodiscard]] response file_answer(const request& asked) const;

  std::span<const dashboard::asset> assets_;
  std::optional<std::filesystem::path> folder_;
  std::string version_;
};

}  // namespace posthorn::http
