#include "durable/workflows/portable_exceptions.hpp"

#include <kj/exception.h>
#include <kj/string.h>

#include <exception>
#include <string>
#include <utility>

namespace posthorn::workflows {

namespace {

class capnp_error final : public kj::Exception, public std::exception {
public:
  // The text has no stack addresses, so it is the same in each replay.
  explicit capnp_error(kj::Exception&& cause)
      : kj::Exception{std::move(cause)},
        text_{kj::str(getFile(), ":", getLine(), ": ", getType(), ": ", getDescription()).cStr()} {}
  [[nodiscard]] const char* what() const noexcept override { return text_.c_str(); }

private:
  std::string text_;
};

class portable_thrower final : public kj::ExceptionCallback {
public:
  void onFatalException(kj::Exception&& cause) override { throw capnp_error{std::move(cause)}; }
  // KJ only logs such an error while the stack unwinds.
  void onRecoverableException(kj::Exception&& cause) override {
    if (std::uncaught_exceptions() > 0) return next.onRecoverableException(std::move(cause));
    throw capnp_error{std::move(cause)};
  }
};

}  // namespace

// KJ checks that a callback is on the stack, and AddressSanitizer may move local variables to the heap.
[[gnu::noinline, gnu::no_sanitize_address]] void with_portable_exceptions(const std::function<void()>& work) {
  portable_thrower thrower;
  work();
}

}  // namespace posthorn::workflows
