// Exposes a broker's durable actors to the management API, from their actor ports and from the store.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "gateway/core/awaited_replies.hpp"
#include "management/local/led_actors.hpp"
#include "management/local/open_calls.hpp"
#include "management/local/release_runs.hpp"
#include "management/views/durable_view.hpp"
#include "net/http/call_stats.hpp"

#include <atomic>
#include <map>
#include <memory>
#include <mutex>

namespace posthorn {

class node_durable final : public http::durable_view {
public:
  // The broker must live until the HTTP server no longer calls its handler.
  void attach(broker& running) noexcept {
    node_ = &running.context();
    broker_ = &running;
  }
  // Call this before the HTTP server stops. Pending requests get no reply.
  void detach();
  // The HTTP server counts in these, and `metrics` shows them.
  [[nodiscard]] const std::shared_ptr<http::call_stats>& call_stats() const noexcept { return call_stats_; }

  [[nodiscard]] std::vector<http::kind_summary> list_kinds() const override;
  [[nodiscard]] std::vector<std::string> list_activities() const override;
  [[nodiscard]] std::vector<http::typed_json> list_forms(std::string_view kind) const override;
  [[nodiscard]] http::kind_description_ptr describe_kind(std::string_view kind) const override;
  [[nodiscard]] std::string wait_reason(std::string_view actor) const override;
  [[nodiscard]] result<void> check_name(std::string_view actor) const override;
  [[nodiscard]] bool knows(std::string_view actor) const override;
  [[nodiscard]] result<http::durable_list> list_actors(const http::durable_range& which) const override;
  [[nodiscard]] result<http::durable_inside> look_inside(const std::string& actor,
                                                         std::uint64_t events_before) const override;
  [[nodiscard]] result<void> check_message(std::string_view actor,
                                           const http::typed_json& message) const override;
  [[nodiscard]] std::vector<std::uint64_t> led_groups() const override;
  [[nodiscard]] std::vector<http::step_attempts> list_attempts(std::string_view run) const override;
  [[nodiscard]] std::vector<http::shard_load> load_of(const std::vector<std::uint64_t>& groups) override;
  [[nodiscard]] std::vector<http::workflow_summary> list_workflows() override;
  [[nodiscard]] result<std::vector<std::string>> select_actors(const actor_selection& which) override;
  [[nodiscard]] result<std::vector<std::string>> forget_actors(
      const std::vector<std::string>& names) override;
  void start_call(http::actor_call call, std::function<void(const call_result&)> done) override;
  result<std::string> await_answer(const std::string& actor, std::chrono::milliseconds within,
                                   std::function<void(std::optional<http::typed_json>)> take) override;
  bool give_up(const std::string& mailbox) override { return answers_->give_up(mailbox); }
  void count_response(unsigned status) override;
  [[nodiscard]] std::string metrics() const override;
  [[nodiscard]] std::vector<http::program_kind> list_program_kinds() const override;
  [[nodiscard]] std::optional<http::actor_failure> failure_of(const std::string& actor) const override;
  [[nodiscard]] std::vector<http::actor_failure> list_failures(
      const std::set<std::string>& kinds) const override;
  [[nodiscard]] std::map<std::string, http::open_runs_count> count_open_runs(
      const std::set<std::string>& workflows) override;
  [[nodiscard]] std::shared_ptr<const workers::worker_hub> hub() const override;
  void use_release(std::string service, std::string release, service_outcome done) override;
  void delete_service(std::string service, service_outcome done) override;
  void run_control(const control::control_call& call,
                   std::function<void(control::call_outcome)> done) override;
  [[nodiscard]] live::token_gate* tokens() const override;
  [[nodiscard]] std::shared_ptr<const void> start_poll(
      live::poll asked, std::function<void(const live::poll_answer&, const http::typed_json&)> then) override;

private:
  // A completion holds its HTTP connection, and so must not outlive the server.
  struct open_controls {
    std::mutex mutex;
    std::map<std::uint64_t, std::function<void(control::call_outcome)>> completions;
    std::uint64_t last_number = 0;
    bool is_closed = false;
  };

  // A listener may start the next poll, whose answer may come at once.
  struct open_polls {
    std::recursive_mutex mutex;
    std::map<std::uint64_t, std::function<void(const live::poll_answer&, const http::typed_json&)>> listeners;
    std::uint64_t last_number = 0;
    bool is_closed = false;
  };

  const std::shared_ptr<open_polls> polls_ = std::make_shared<open_polls>();
  const std::shared_ptr<open_controls> controls_ = std::make_shared<open_controls>();
  std::atomic<node_context*> node_ = nullptr;  // null while the store is read
  std::atomic<broker*> broker_ = nullptr;      // the same
  const std::shared_ptr<open_calls> calls_ = std::make_shared<open_calls>();
  const std::shared_ptr<awaited_replies> answers_ = std::make_shared<awaited_replies>();
  const std::shared_ptr<http::call_stats> call_stats_ = std::make_shared<http::call_stats>();
  led_actor_counts counts_;
  release_runs release_runs_;

  mutable std::mutex mutex_;                               // guards what follows
  std::map<unsigned, std::uint64_t> responses_{{200, 0}};  // by status
  // Each kind is described once: a description per call took 0.5 % of its CPU time, with one message type.
  mutable std::map<std::weak_ptr<const void>, http::kind_description_ptr, std::owner_less<>> descriptions_;
};

}  // namespace posthorn
