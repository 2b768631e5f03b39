// The dashboard's files, as browsers get them: those of the program, or of a folder while somebody works on them.
//
// Every path that is no file is a place inside the application, and gives its first page: /queues/shop/orders.dead. The answers
// carry the headers that keep other people's texts and pages from doing anything in it.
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
  // The files of a folder, read anew for each request.
  explicit dashboard_pages(std::filesystem::path folder);

  [[nodiscard]] response show(const request& asked) const;
  // Another text when the files are others.
  [[nodiscard]] const std::string& version() const noexcept { return version_; }

  // Whether such a request is for these files: not for the management API, the metrics or the health.
  [[nodiscard]] static bool is_page(std::string_view path);

private:
  [[nodiscard]] response asset_answer(const request& asked) const;
  [[nodiscard]] response file_answer(const request& asked) const;

  std::span<const dashboard::asset> assets_;
  std::optional<std::filesystem::path> folder_;
  std::string version_;
};

}  // namespace posthorn::http
