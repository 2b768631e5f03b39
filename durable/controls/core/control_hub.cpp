#include "durable/controls/core/control_hub.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "durable/controls/core/definition_follower.hpp"

namespace posthorn::control {

control_hub::control_hub(node_context& node)
    : node_{node},
      requests_{std::make_shared<open_requests>(node)},
      follower_{std::make_shared<definition_follower>(node, requests_)} {}

control_hub::~control_hub() = default;

void control_hub::run(const control_call& call, const completion& done) {
  try {
    for (const auto& feature : builtin_features()) {
      if (const auto found = feature.operations.find(call.operation); found != feature.operations.end())
        return found->second(node_, call, done);
    }
    throw_invalid("there is no operation " + in_quotes(shortened(call.operation)));
  } catch (const call_failure& why) {
    done({{}, why});
  }
}

void control_hub::ask(const builtin_request& request, completion done, std::chrono::milliseconds within) {
  requests_->ask(request, std::move(done), within);
}

void control_hub::use_kind(std::string_view kind, completion done) {
  node_.access->post(access_request{
      use_builtin{std::string{kind}}, [then = std::move(done)](const result<access_answer>& how) {
        then(how ? call_outcome{} : call_outcome{{}, call_failure{how.error()}});
      }});
}

void control_hub::edit(std::string_view kind, const std::string& name, editor change, completion done) {
  // An `error` cannot express every kind of failure.
  const auto thrown = std::make_shared<std::optional<call_failure>>();
  auto guarded = [inner = std::move(change),
                  thrown](const boost::json::object* present) -> edit_definition::outcome {
    try {
      thrown->reset();
      return inner(present);
    } catch (const call_failure& why) {
      return thrown->emplace(why).as_error();
    }
  };
  auto refresh = [this, of = std::string{kind}, name, thrown,
                  then = std::move(done)](const result<access_answer>& how) {
    if (!how) return then({{}, thrown->value_or(call_failure{how.error()})});
    const call_outcome stored{boost::json::object{{"created", *how == access_answer::created}}};
    const auto revision = node_.access->snapshot()->revision_of(of);
    if (revision == 0) return then(stored);
    ask({of + '/' + name, std::string{refresh_type}, {{"revision", revision}}},
        [then, stored](const call_outcome& applied) {
          if (!applied.failure) return then(stored);
          then({{},
                call_failure{applied.failure->kind,
                             std::string{"the change is stored, but may not be in effect yet: "} +
                                 applied.failure->what()}});
        });
  };
  node_.access->post(
      access_request{edit_definition{std::string{kind}, name, std::move(guarded)}, std::move(refresh)});
}

bool control_hub::follow_definitions() { return follower_->follow(); }

void control_hub::stop() { requests_->stop(); }

}  // namespace posthorn::control
