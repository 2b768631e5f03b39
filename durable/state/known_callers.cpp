#include "durable/state/known_callers.hpp"

#include <algorithm>

namespace posthorn {

namespace {

constexpr std::string_view caller_line_start = "caller ";

}  // namespace

known_callers::known_callers(std::vector<std::string>& lines) {
  std::erase_if(lines, [this](std::string_view line) {
    if (!line.starts_with(caller_line_start)) return false;
    if (auto one = reply_address::parse(line.substr(caller_line_start.size())))
      callers_.push_back(std::move(*one));
    return true;
  });
}

void known_callers::append_to(std::vector<std::string>& lines) const {
  for (const auto& one : callers_) lines.push_back(std::string{caller_line_start} + one.text());
}

const reply_address* known_callers::find(std::string_view address) const {
  const auto found = std::ranges::find(callers_, address, &reply_address::to);
  return found == callers_.end() ? nullptr : &*found;
}

bool known_callers::add(const reply_address& caller) {
  const reply_address kept{caller.to, {}, caller.is_json};
  if (!callers_.empty() && callers_.back() == kept) return false;
  erase(caller.to);
  if (callers_.size() == count_max) callers_.erase(callers_.begin());
  callers_.push_back(kept);
  return true;
}

bool known_callers::erase(std::string_view address) {
  return std::erase_if(callers_, [address](const reply_address& one) { return one.to == address; }) != 0;
}

}  // namespace posthorn
