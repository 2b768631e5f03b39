#include "broker/otlp/otlp_json.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn {

namespace {

// OTLP writes 64-bit integers as decimal strings.
boost::json::array otlp_attributes(std::span<const span_attribute> all) {
  boost::json::array out;
  for (const auto& one : all) {
    boost::json::object value, pair;
    if (const auto* text = std::get_if<std::string>(&one.value)) {
      value["stringValue"] = *text;
    } else {
      value["intValue"] = std::to_string(std::get<std::int64_t>(one.value));
    }
    pair["key"] = json_of_text(one.key);
    pair["value"] = std::move(value);
    out.push_back(std::move(pair));
  }
  return out;
}

boost::json::object otlp_object(const otlp_span& span) {
  constexpr int status_error = 2, flag_sampled = 1;
  boost::json::object out;
  out["traceId"] = span.trace_id;
  out["spanId"] = span.span_id;
  out["parentSpanId"] = span.parent_id;
  if (!span.trace_state.empty()) out["traceState"] = span.trace_state;
  out["flags"] = flag_sampled;
  out["name"] = span.name;
  out["kind"] = static_cast<int>(span.kind);
  out["startTimeUnixNano"] = std::to_string(span.began);
  // The wall clock may have been set back during the span.
  out["endTimeUnixNano"] = std::to_string(std::max(span.began, span.ended));
  out["attributes"] = otlp_attributes(span.attributes);
  if (!span.failure.empty()) {
    auto& status = out["status"].emplace_object();
    status["code"] = status_error;
    status["message"] = span.failure;
  }
  return out;
}

// Returns 0 unless the whole text is a number.
std::uint64_t otlp_count(std::string_view text) {
  std::uint64_t out = 0;
  const auto [end, failure] = std::from_chars(text.data(), text.data() + text.size(), out);
  return failure == std::errc{} && end == text.data() + text.size() ? out : 0;
}

// Returns null if `in` is null, is not an object, or has no such field.
const boost::json::value* otlp_field(const boost::json::value* in, const char* name) {
  return in != nullptr && in->is_object() ? in->get_object().if_contains(name) : nullptr;
}

std::string_view otlp_text(const boost::json::value* field) {
  if (field == nullptr || !field->is_string()) return {};
  return {field->get_string().data(), field->get_string().size()};
}

// Returns ": MESSAGE", or nothing if the collector gave no message.
std::string otlp_explanation(const boost::json::value* message) {
  constexpr std::size_t size_max = 300;
  const auto text = otlp_text(message);
  return text.empty() ? "" : ": " + one_line(cut_between_characters(text, size_max));
}

export_outcome otlp_success(const boost::json::value* response) {
  const auto* partial = otlp_field(response, "partialSuccess");
  const auto* count = otlp_field(partial, "rejectedSpans");
  export_outcome out;
  out.rejected_count = count != nullptr && count->is_int64()
                           ? static_cast<std::uint64_t>(std::max<std::int64_t>(0, count->get_int64()))
                           : otlp_count(otlp_text(count));
  const auto why = otlp_explanation(otlp_field(partial, "errorMessage"));
  if (out.rejected_count != 0) {
    out.reason = "it rejected " + std::to_string(out.rejected_count) + " of a batch's spans" + why;
  } else if (!why.empty()) {
    out.reason = "it warns" + why;
  }
  return out;
}

}  // namespace

std::string otlp_request(std::span<const span_attribute> resource, std::span<const otlp_span> spans) {
  boost::json::object request;
  auto& of_node = request["resourceSpans"].emplace_array().emplace_back(nullptr).emplace_object();
  of_node["resource"].emplace_object()["attributes"] = otlp_attributes(resource);
  auto& of_scope = of_node["scopeSpans"].emplace_array().emplace_back(nullptr).emplace_object();
  of_scope["scope"].emplace_object()["name"] = "posthorn";
  auto& list = of_scope["spans"].emplace_array();
  for (const auto& span : spans) list.push_back(otlp_object(span));
  return json_text(request);
}

export_outcome otlp_outcome(unsigned status, std::string_view retry_after, std::string_view body) {
  constexpr std::uint64_t retry_after_max = 300;  // seconds
  const auto parsed = json_value(body);
  const auto* response = parsed ? &*parsed : nullptr;
  if (status / 100 == 2) return otlp_success(response);
  export_outcome out{export_outcome::verdict::rejected, "it responds with status " + std::to_string(status)};
  // Only this status is about the spans. The bodies of others may quote the credentials, so they are not logged.
  if (status == 400) out.reason += otlp_explanation(otlp_field(response, "message"));
  if (status == 429 || status == 502 || status == 503 || status == 504) {
    out.what = export_outcome::verdict::retry;
    out.retry_after = std::chrono::seconds{std::min(otlp_count(retry_after), retry_after_max)};
  }
  return out;
}

}  // namespace posthorn
