#include "durable/workflows/oversights.hpp"

#include "base/stack_trace.hpp"

#include <algorithm>
#include <exception>

namespace posthorn::workflows {

namespace {

thread_local std::vector<oversight>* collected_oversights = nullptr;

}  // namespace

std::string source_line::in_words() const {
  return file == nullptr ? "" : std::string{" at "} + file + ':' + std::to_string(number);
}

std::string source_line::as_frame(const char* remark) const {
  if (file == nullptr || function == nullptr) return {};
  return std::string{frame_prefix} + function + remark + " (" + file + ':' + std::to_string(number) + ')';
}

oversight_scope::oversight_scope(std::vector<oversight>& to) noexcept
    : outer_{std::exchange(collected_oversights, &to)} {}

oversight_scope::~oversight_scope() { collected_oversights = outer_; }

bool oversight_scope::is_collecting() noexcept {
  return collected_oversights != nullptr && std::uncaught_exceptions() == 0;
}

void oversight_scope::add(oversight found) {
  if (found.exception.empty() ? !is_collecting() : collected_oversights == nullptr) return;
  if (count() < oversights_max) collected_oversights->push_back(std::move(found));
}

std::size_t oversight_scope::count() noexcept {
  return collected_oversights != nullptr ? collected_oversights->size() : 0;
}

void oversight_scope::excuse_since(std::size_t first) noexcept {
  if (count() <= first) return;
  auto& all = *collected_oversights;
  const auto is_excused = [](const oversight& one) { return one.exception.empty(); };
  all.erase(std::remove_if(all.begin() + static_cast<std::ptrdiff_t>(first), all.end(), is_excused),
            all.end());
}

void unread_failure::report() {
  if (!std::exchange(is_read_, true)) oversight_scope::add(what_);
}

}  // namespace posthorn::workflows
