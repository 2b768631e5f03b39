// Waits for several pieces of work, each of which holds a copy of a token.
#pragma once

#include <functional>
#include <memory>

namespace posthorn::mqtt {

using completion = std::shared_ptr<void>;

// `then` runs on the thread that drops the last copy, possibly under a lock. So it should only post a message.
[[nodiscard]] inline completion when_all_done(std::function<void()> then) {
  return {nullptr, [call = std::move(then)](void*) { call(); }};
}

}  // namespace posthorn::mqtt
