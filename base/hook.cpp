#include "base/hook.hpp"

#include "base/exception_text.hpp"
#include "base/readable_text.hpp"

#include <cstdio>

namespace posthorn::detail {

namespace {

std::string failure_for_hooks() {
  auto out = current_exception_text();
  return out.empty() ? "an exception without a text" : out;
}

}  // namespace

open_hooks::open_hooks(const std::vector<hook>& hooks, hook_info& info) {
  ends_.reserve(hooks.size());
  try {
    for (const auto& begin : hooks) ends_.push_back(begin(info));
  } catch (...) {
    end(failure_for_hooks());
    throw;
  }
}

// The work has had its effect, so a failure here must not repeat it.
void open_hooks::end(std::string_view failure) noexcept {
  for (; !ends_.empty(); ends_.pop_back()) {
    try {
      if (ends_.back()) ends_.back()(failure);
    } catch (...) {
      std::fprintf(stderr, "posthorn: warning: the end of a hook threw an exception: %s\n",
                   one_line(current_exception_text()).c_str());
    }
  }
}

void run_with_hooks(const std::vector<hook>& hooks, hook_info info,
                    const std::function<std::string()>& work) {
  open_hooks open{hooks, info};
  try {
    open.end(work());
  } catch (...) {
    open.end(failure_for_hooks());
    throw;
  }
}

}  // namespace posthorn::detail
