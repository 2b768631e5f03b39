// Makes the node's own code throw, so that a mailbox is rebuilt.
#pragma once

#include "base/fault_injection.hpp"

#include <stdexcept>
#include <string_view>

namespace posthorn {

// While it lives, the site throws once, when it is reached for the given time.
class armed_site {
public:
  armed_site(std::string_view site, unsigned on) {
    site_ = site;
    left_ = on;
    installed_fault_injector = [](std::string_view reached, std::string_view) {
      if (reached == site_ && left_ != 0 && --left_ == 0) throw std::logic_error{"a bug"};
    };
  }
  ~armed_site() { installed_fault_injector = nullptr; }
  armed_site(const armed_site&) = delete;
  armed_site& operator=(const armed_site&) = delete;

  [[nodiscard]] static bool has_thrown() noexcept { return left_ == 0; }

private:
  static inline std::string_view site_;
  static inline unsigned left_ = 0;
};

}  // namespace posthorn
