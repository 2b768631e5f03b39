#include "broker/kafka/partition_context.hpp"

#include "actors/supervisor.hpp"
#include "base/exception_text.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/queues/vhost.hpp"

#include <exception>

namespace posthorn::kafka {
namespace {

struct finished_job final : mailbox_call {
  std::weak_ptr<void> owner;
  std::function<void()> then;
};

}  // namespace

partition_context::partition_context(queue_port& of, partition_log committed)
    : port{of},
      node{of.origin->node},
      topic{topic_of_partition(of.origin->name)},
      log{std::move(committed)} {}

partition_context::~partition_context() {
  if (!problems_.empty()) node.problems.end(problem_kind::partition, path_);
}

std::function<void(std::function<void()>)> partition_context::executor() const {
  return [to = port.weak_from_this(), owner = std::weak_ptr{lifetime_}](std::function<void()> then) {
    auto finished = std::make_shared<finished_job>();
    finished->owner = owner;
    finished->then = std::move(then);
    if (const auto alive = to.lock()) alive->post(call_mailbox{std::move(finished)});
  };
}

void partition_context::post_job(std::function<std::function<void()>()> job) {
  node.readers->post([work = std::move(job), on_actor = executor(), owner = std::weak_ptr{lifetime_}] {
    if (owner.expired()) return;
    std::function<void()> then;
    try {
      then = work();
    } catch (...) {
      then = [why = current_exception_text()] { throw std::runtime_error{why}; };
    }
    on_actor(std::move(then));
  });
}

void partition_context::continue_after_job(mailbox_call& finished) {
  if (auto* const job = dynamic_cast<finished_job*>(&finished); job != nullptr && !job->owner.expired())
    job->then();
}

void partition_context::report(const std::string& subject, const std::string& reason) {
  if (reason.empty()) {
    if (problems_.erase(subject) == 0) return;
    if (problems_.empty()) return node.problems.end(problem_kind::partition, path_);
  } else {
    if (path_.empty()) path_ = path();
    if (path_.empty() || std::exchange(problems_[subject], reason) == reason) return;
    warn(reason);
  }
  node.problems.begin(problem_kind::partition, path_, problems_.begin()->second, node.clock.date());
}

void partition_context::warn(const std::string& text) const {
  if (const auto vhost = port.origin->vhost.lock())
    node.log(log_severity::warning,
             "partition '" + port.origin->name + "' in vhost '" + vhost->name() + "': " + text);
}

std::string partition_context::path() const {
  const auto vhost = port.origin->vhost.lock();
  return vhost ? vhost->queues->path() + '/' + path_part(port.origin->name) : std::string{};
}

}  // namespace posthorn::kafka
