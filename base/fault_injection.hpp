// Places in the middle of handlers at which tests throw an exception, to see what a bug there would do (docs/services/testing.md).
//
// Only test programs set the injector. posthornd contains no code that sets it, so there a site costs one load and one
// predicted branch. A site belongs in code that runs once for a batch, not once for each message of it.
//
// Threads   any.
#pragma once

#include <atomic>
#include <string_view>

namespace posthorn {

// May throw. `site` names the place, as in "queue.accepted". `subject` names the queue, virtual host or connection; if it is
// empty, it is the subject of the previous site on this thread.
using fault_injector = void (*)(std::string_view site, std::string_view subject);

inline constinit std::atomic<fault_injector> installed_fault_injector{nullptr};

inline void fault_site(std::string_view site, std::string_view subject = {}) {
  if (const auto inject = installed_fault_injector.load(std::memory_order_relaxed)) [[unlikely]]
    inject(site, subject);
}

}  // namespace posthorn
