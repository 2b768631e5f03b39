// SIGINT, SIGTERM and SIGHUP end a command at once, also where it is the first process of a container, for which the system
// ignores them unless somebody asks. Commands that have something to finish set handlers of their own meanwhile.
#pragma once

namespace posthorn {

void end_on_signals();
// The same for one of them, and safe in its handler.
void end_on(int signal) noexcept;

}  // namespace posthorn
