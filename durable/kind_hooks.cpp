#include "durable/kind_hooks.hpp"

#include "durable/activities/running_call.hpp"
#include "durable/turns/turn.hpp"

namespace posthorn {

namespace {

using hook_list = std::shared_ptr<const std::vector<hook>>;

void add_activity_hooks(actor_kind& kind, const hook_list& hooks) {
  const auto around = [hooks, name = kind.name](const running_call& call, const std::function<void()>& work) {
    detail::run_with_hooks(*hooks,
                           {hook_type::activity, std::string{call.request.message->routing_key()}, name,
                            call.request.attempts, /*is_replay=*/false, call.traceparent},
                           [&work] {
                             work();
                             return std::string{};
                           });
  };
  auto& work = kind.activity;
  work.run = [around, run = work.run](running_call& call, std::span<const std::byte> body,
                                      body_format format) {
    activity_work::reply out;
    around(call, [&] { out = run(call, body, format); });
    return out;
  };
  if (!work.compute) return;
  work.compute = [around, compute = work.compute](running_call& call, std::span<const std::byte> body,
                                                  body_format format, capnp::MessageBuilder& result) {
    around(call, [&] { compute(call, body, format, result); });
  };
}

void add_turn_hooks(actor_kind& kind, const hook_list& hooks) {
  for (auto& [type, handler] : kind.handlers) {
    const auto named = kind.type_names.find(type);
    handler = [hooks, handle = std::move(handler),
               name = named != kind.type_names.end() ? named->second : type,
               what = kind.is_query(type) ? hook_type::query : hook_type::turn](
                  raw_turn& turn, std::span<const std::byte> body, body_format format) {
      detail::run_with_hooks(
          *hooks, {what, turn.self(), name, turn.attempts(), /*is_replay=*/false, turn.traceparent()}, [&] {
            handle(turn, body, format);
            if (!turn.rejected()) return std::string{};
            return turn.rejected()->empty() ? "the actor rejected it" : *turn.rejected();
          });
    };
  }
}

}  // namespace

void add_hooks(actor_kind& kind, const hook_list& hooks) {
  kind.hooks = hooks;
  if (kind.activity.run) return add_activity_hooks(kind, hooks);
  if (!kind.is_workflow && !kind.is_activity()) add_turn_hooks(kind, hooks);
}

}  // namespace posthorn
