#include "durable/turns/turn_span.hpp"

#include "base/readable_text.hpp"
#include "broker/node_context.hpp"
#include "broker/otlp/span_exporter.hpp"
#include "broker/queues/message_spans.hpp"

#include <utility>

namespace posthorn {

void turn_span::begin(const trace_context& trace, std::string_view type_name) {
  if (!node_.on_span && (node_.exporter == nullptr || !trace.is_sampled())) return;
  // A type without a name is known by its id, which tells the reader of a trace nothing.
  if (!type_name.starts_with("0x")) type_name_ = type_name;
  trace_ = &trace;
  began_ = span_time();
}

void turn_span::end() noexcept {
  constexpr std::size_t failure_size_max = 1024;
  try {
    const auto ended = span_time();
    const auto parent = trace_context::of(message_.properties());
    const auto parent_id = parent ? parent->span_id() : "";
    const auto name = type_name_.empty() ? kind_ : kind_ + " " + type_name_;
    if (node_.exporter != nullptr && trace_->is_sampled()) {
      auto span = message_span(*trace_, parent_id, message_, actor_);
      span.name = name;
      span.kind = otlp_span::role::consumer;
      span.began = began_;
      span.ended = ended;
      span.failure = cut_between_characters(failure_, failure_size_max);
      span.attributes.push_back({"messaging.operation.type", std::string{"process"}});
      span.attributes.push_back({"posthorn.actor.kind", kind_});
      if (!type_name_.empty()) span.attributes.push_back({"posthorn.message.type", type_name_});
      node_.exporter->add(std::move(span));
    }
    if (node_.on_span)
      node_.on_span(
          {trace_->trace_id(), trace_->span_id(), parent_id, name, actor_, began_, ended, failure_});
  } catch (...) {
    node_.log(node_context::severity::warning, "the program's tracer threw an exception: the span is lost");
  }
}

}  // namespace posthorn
