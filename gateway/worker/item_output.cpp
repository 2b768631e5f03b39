#include "gateway/worker/item_output.hpp"

#include "base/readable_text.hpp"
#include "durable/workers/dispatcher/calls.hpp"

namespace posthorn::worker_gateway {

std::size_t bodies_size(const workers::item& of) noexcept {
  std::size_t size = 0;
  for (const auto& body : of.bodies) size += body.size();
  return size;
}

void item_output::add(const workers::item& next) {
  constexpr std::size_t shared_frame_size_max = std::size_t{256} << 10;
  if (!frame_.empty() && frame_.size() + bodies_size(next) > shared_frame_size_max) end_frame();
  const auto other = filter ? filter(next) : std::nullopt;
  frame_.add(other ? *other : next);
}

void item_output::send(const workers::item& next) {
  add(next);
  if (std::exchange(is_end_posted_, true)) return;
  client_.handle().post([this] {
    is_end_posted_ = false;
    if (!frame_.empty()) end_frame();
  });
}

void item_output::end_frame() {
  frame_.move_to(client_.out());
  client_.end_message(/*is_text=*/false);
}

void item_output::close(const std::string& why, bool may_retry) {
  if (client_.is_closing()) return;
  add(workers::error_item(why, may_retry));
  end_frame();
  client_.close(why);
}

void item_output::fail(const std::string& why, bool may_retry) {
  constexpr std::size_t reason_size_max = 2000;
  if (client_.is_closing()) return;
  const auto reason = one_line(cut_between_characters(why, reason_size_max));
  add(workers::error_item(reason, may_retry));
  end_frame();
  client_.close_for_error(reason);
}

}  // namespace posthorn::worker_gateway
