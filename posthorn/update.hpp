// An update is a request to a running workflow. The code reads it like a signal, and answers it.
//
//   auto asked = co_await w.update<Bid, Placed>();
//   asked->getCents() > best ? asked.reply(fill) : asked.refuse("the bid is too low");
//
// Ownership   both classes are cheap to copy, and are valid as long as the workflow.
// Threads     the handler's.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include "durable/workflows/execution.hpp"
#include "posthorn/flow.hpp"
#include "posthorn/standard.hpp"

namespace posthorn {

// An update that the code has read, or the reason why there is none. Its caller waits for one answer, which may follow
// after further steps. Answering a missing update throws `workflow_failure`.
template <class Request, class Reply>
class update_request : public step_result<Request> {
public:
  // Called by the step.
  update_request(workflows::execution& run, std::shared_ptr<workflows::step_wait> wait)
      : step_result<Request>{wait->outcome()}, run_{&run}, wait_{std::move(wait)} {}

  // The caller gets this reply when the turn is durable.
  template <class Fill = detail::no_fields>
  void reply(Fill&& fill = {}, workflows::source_line line = workflows::source_line::here()) const {
    answer(detail::value_of<Reply>(fill), {}, line);
  }
  // The caller gets the reason as an error. The run goes on.
  void refuse(const std::string& why, workflows::source_line line = workflows::source_line::here()) const {
    refuse(why, std::nullopt, line);
  }
  // The same with a code and data.
  void refuse(const std::string& why, const std::optional<error_info>& info,
              workflows::source_line line = workflows::source_line::here()) const {
    answer(nullptr, write_reason(why.empty() ? "the update was refused" : why, info), line);
  }

private:
  void answer(workflows::value_ptr result, std::string refusal, workflows::source_line line) const {
    if (!*this) throw workflow_failure{this->reason()};
    run_->answer(*wait_, std::move(result), std::move(refusal), line);
  }

  workflows::execution* run_;
  std::shared_ptr<workflows::step_wait> wait_;
};

// The step that waits for an update.
template <class Request, class Reply>
class [[nodiscard]] update_step {
public:
  // Called by `workflow`.
  explicit update_step(workflows::execution& run)
      : run_{&run},
        step_{{workflows::step_kind::update, detail::name_of<Request>(), nullptr, capnp::typeId<Request>()}} {
  }

  // The step ends without an update after this time.
  update_step within(time_span time) const {
    (void)step_.within(time);
    return *this;
  }
  // Returns what `co_await` gives. The step must have ended.
  [[nodiscard]] update_request<Request, Reply> result() const { return {*run_, raw()}; }
  // The untyped step.
  [[nodiscard]] const std::shared_ptr<workflows::step_wait>& raw() const noexcept { return step_.raw(); }

private:
  workflows::execution* run_;
  step<Request> step_;
};

}  // namespace posthorn
