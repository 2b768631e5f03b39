// One task of the worker protocol, as the code that runs it in a C++ worker sees it.
//
// Threads   one thread runs the task. `send` and `abort_token` may be called from any.
#pragma once

#include "durable/workers/protocol/item.hpp"

#include <chrono>
#include <stop_token>

namespace posthorn::workers {

// A read throws this after an abort. It is no std::exception, so that no handler of errors takes it.
struct task_aborted {};

class worker_task {
public:
  virtual ~worker_task() = default;

  // Returns the `task` item.
  [[nodiscard]] virtual const item& content() const = 0;
  // Returns the time since the task arrived.
  [[nodiscard]] virtual std::chrono::milliseconds age() const = 0;
  // Sends a `read` with these fields, and blocks until its `value` comes. Throws `task_aborted`, or `turn_error` with the
  // node's text.
  [[nodiscard]] virtual item read(boost::json::object request) = 0;
  // Adds the grant to a `result`, `miss` or `progress`, and sends it. Throws `invalid_item` if it fits no frame.
  // The host ends the task when its runner returns, unless an item `is_last`.
  virtual void send(item out, bool is_last) = 0;
  // The task runs a function from now on, which may block for any time.
  virtual void allow_blocking() {}
  // Is stopped by an `abort`, and by the end of the connection.
  [[nodiscard]] virtual std::stop_token abort_token() const = 0;
};

}  // namespace posthorn::workers
