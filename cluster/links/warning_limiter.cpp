#include "cluster/links/warning_limiter.hpp"

namespace posthorn::cluster::linking {

void warning_limiter::add(const std::string& text, std::chrono::microseconds now) {
  if (now >= forget_at_) {
    written_.clear();
    forget_at_ = now + std::chrono::hours{1};
  }
  if (written_.size() == count_max || !written_.insert(text).second) return;
  log_(severity::warning, written_.size() < count_max
                              ? text
                              : text + " (further warnings like this are suppressed for up to an hour)");
}

}  // namespace posthorn::cluster::linking
