#include "base/secret.hpp"

#include <sodium.h>

namespace posthorn {

secret::secret(secret&& other) noexcept : text_(other.text_) { other.wipe(); }

secret& secret::operator=(secret other) noexcept {
  wipe();
  text_.swap(other.text_);
  return *this;
}

bool secret::operator==(const secret& other) const noexcept {
  return text_.size() == other.text_.size() &&
         sodium_memcmp(text_.data(), other.text_.data(), text_.size()) == 0;
}

void secret::wipe() noexcept {
  text_.resize(text_.capacity());  // The text may have been longer before.
  sodium_memzero(text_.data(), text_.size());
  text_.clear();
}

}  // namespace posthorn
