// Throws at the fault sites of the cluster's code, on any thread.
#pragma once

#include "base/fault_injection.hpp"

#include <mutex>
#include <stdexcept>
#include <string>

namespace posthorn::cluster {

struct injected_exception : std::runtime_error {
  using std::runtime_error::runtime_error;
};

// Is called in a catch block. Simulated links contain only injected exceptions, so a broken invariant still fails the test.
inline void rethrow_unless_injected() {
  try {
    throw;
  } catch (const injected_exception&) {
    return;
  }
}

// Only one exists at a time.
class exception_injector {
public:
  exception_injector() {
    arm({}, {}, 0);
    installed_fault_injector = [](std::string_view site, std::string_view subject) {
      auto& now = rule();
      const std::lock_guard lock{now.mutex};
      if (now.count == 0 || site != now.site || subject != now.subject) return;
      --now.count;
      throw injected_exception{"injected at " + now.site};
    };
  }
  ~exception_injector() { installed_fault_injector = nullptr; }
  exception_injector(const exception_injector&) = delete;
  exception_injector& operator=(const exception_injector&) = delete;

  void arm(std::string site, std::string subject, unsigned count = 1) const {
    auto& now = rule();
    const std::lock_guard lock{now.mutex};
    now.site = std::move(site);
    now.subject = std::move(subject);
    now.count = count;
  }
  [[nodiscard]] unsigned count_left() const {
    const std::lock_guard lock{rule().mutex};
    return rule().count;
  }

private:
  struct armed_rule {
    std::mutex mutex;
    std::string site, subject;
    unsigned count = 0;
  };
  static armed_rule& rule() {
    static armed_rule only;
    return only;
  }
};

}  // namespace posthorn::cluster
