#include "base/exception_text.hpp"

#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"

#include <kj/exception.h>

#include <cstddef>
#include <string_view>
#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t causes_max = 8, cause_size_max = 300;
constexpr const char* unknown_exception_text = "an exception that is not a std::exception";

struct chained_exception {
  std::string text;  // may end with frames
  std::exception_ptr cause;
};

// A line of Cap'n Proto's own source does not help to find a mistake in the program.
bool is_from_capnp(const kj::Exception& thrown) {
  const auto path = std::string{"/"} + thrown.getFile();
  return path.find("/capnp/") != std::string::npos || path.find("/kj/") != std::string::npos;
}

std::string text_of_kj_exception(const kj::Exception& thrown) {
  std::string out = thrown.getDescription().cStr();
  if (out.empty()) out = kj::str(thrown.getType()).cStr();
  if (is_from_capnp(thrown) || thrown.getLine() <= 0) return out;
  return out.append(frame_prefix).append(thrown.getFile()).append(":" + std::to_string(thrown.getLine()));
}

chained_exception read_exception(const std::exception& thrown, bool is_cause) {
  const auto* const nested = dynamic_cast<const std::nested_exception*>(&thrown);
  const auto* const from_kj = dynamic_cast<const kj::Exception*>(&thrown);
  // KJ's `what` has a second line with stack addresses, which would use up the length of a cause.
  const bool uses_what = from_kj == nullptr || (!is_cause && is_from_capnp(*from_kj));
  auto text = uses_what ? thrown.what() : text_of_kj_exception(*from_kj);
  return {dynamic_cast<const carries_reason*>(&thrown) != nullptr ? std::move(text) : write_reason(text),
          nested != nullptr ? nested->nested_ptr() : nullptr};
}

std::exception_ptr cause_of_current_exception() {
  try {
    throw;
  } catch (const std::nested_exception& nested) {
    return nested.nested_ptr();
  } catch (...) {
    return nullptr;
  }
}

chained_exception read_current_exception(const char* unknown, bool is_cause) {
  try {
    throw;
  } catch (const std::exception& thrown) {
    return read_exception(thrown, is_cause);
  } catch (const kj::Exception& thrown) {
    return {text_of_kj_exception(thrown), cause_of_current_exception()};
  } catch (...) {
    return {unknown, cause_of_current_exception()};
  }
}

chained_exception read_cause(const std::exception_ptr& cause) {
  try {
    std::rethrow_exception(cause);
  } catch (...) {
    return read_current_exception(unknown_exception_text, /*is_cause=*/true);
  }
}

std::string text_with_causes(chained_exception link) {
  if (!link.cause) return std::move(link.text);
  auto out = without_stack(link.text);
  auto frames = link.text.substr(out.size());
  std::size_t count = 0;
  for (; link.cause && count < causes_max; ++count) {
    link = read_cause(link.cause);
    const auto summary = without_stack(link.text);
    out.append(" (cause: ").append(cut_between_characters(summary, cause_size_max));
    frames.insert(0, cut_reason(std::string_view{link.text}.substr(summary.size()), cause_size_max));
  }
  if (link.cause) out += " (cause: ...)";
  return out.append(count, ')').append(frames);
}

}  // namespace

std::string exception_text(const std::exception& thrown) {
  return text_with_causes(read_exception(thrown, /*is_cause=*/false));
}

std::string current_exception_text() { return current_exception_text(unknown_exception_text); }

std::string current_exception_text(const char* unknown) {
  return text_with_causes(read_current_exception(unknown, /*is_cause=*/false));
}

}  // namespace posthorn
