#include "actors/own_actors.hpp"

#include <array>
#include <atomic>

namespace posthorn {

namespace {

// Looked at for each actor that is woken, so that addresses are compared: there is one for each class.
std::array<std::atomic<const std::type_info*>, 32> own_ones;

}  // namespace

void count_as_own(const std::type_info& actor) noexcept {
  for (auto& one : own_ones) {
    const std::type_info* known = one.load(std::memory_order_relaxed);
    if (known == nullptr && one.compare_exchange_strong(known, &actor)) return;
    if (known == &actor) return;
  }
}

bool is_own(const std::type_info& actor) noexcept {
  for (const auto& one : own_ones) {
    const auto* known = one.load(std::memory_order_relaxed);
    if (known == &actor) return true;
    if (known == nullptr) return false;
  }
  return false;
}

}  // namespace posthorn
