// A password, a token, or a text that contains one. It has no conversion to a string, a stream or JSON, so only a call of
// `reveal` can show it. Its memory is wiped after use.
//
// Threads   a plain value.
#pragma once

#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

class secret {
public:
  secret() noexcept = default;
  explicit secret(std::string text) noexcept : text_(std::move(text)) {}
  secret(const secret& other) = default;
  secret(secret&& other) noexcept;
  secret& operator=(secret other) noexcept;
  ~secret() { wipe(); }

  // Valid as long as this object is.
  [[nodiscard]] std::string_view reveal() const noexcept { return text_; }
  [[nodiscard]] bool empty() const noexcept { return text_.empty(); }

  // The time that this takes depends only on the lengths.
  [[nodiscard]] bool operator==(const secret& other) const noexcept;

private:
  void wipe() noexcept;

  std::string text_;
};

}  // namespace posthorn
