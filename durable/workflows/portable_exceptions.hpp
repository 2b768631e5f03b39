// Lets a coroutine keep an error of Cap'n Proto while its run changes threads.
//
// KJ links each exception that it throws into a list of that thread, and aborts if another thread destroys it. A flow
// keeps its exception for its waiters, and the program may keep a std::exception_ptr across a `co_await`.
#pragma once

#include <functional>

namespace posthorn::workflows {

// Calls `work`. Meanwhile, KJ throws exceptions that belong to no thread. Each is a kj::Exception and a std::exception.
void with_portable_exceptions(const std::function<void()>& work);

}  // namespace posthorn::workflows
