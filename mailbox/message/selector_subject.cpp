#include "mailbox/message/selector_subject.hpp"

#include <cmath>

namespace posthorn {

namespace {

bool is_missing(const selector_value& given) noexcept {
  return std::holds_alternative<std::monostate>(given);
}

selector_value first_present(const selector_value& first, const selector_value& second) noexcept {
  return is_missing(first) ? second : first;
}

selector_value scaled_time(std::int64_t seconds, std::int64_t units_per_second) noexcept {
  std::int64_t out = 0;
  return __builtin_mul_overflow(seconds, units_per_second, &out) ? selector_value{} : selector_value{out};
}

}  // namespace

selector_value selector_value_of(const amqp10::value& given) noexcept {
  if (const auto truth = given.as_bool()) return *truth;
  if (const auto whole = given.as_integer()) return *whole;
  if (const auto large = given.as_unsigned()) return static_cast<double>(*large);
  if (const auto real = given.as_real()) return *real;
  if (const auto time = given.as_timestamp()) return *time;
  if (given.is_null() || given.type() >= amqp10::value_type::list) return {};
  return given.content();
}

selector_subject::selector_subject(std::span<const std::byte> properties, const field_table* headers,
                                   const envelope* message)
    : properties_{properties}, headers_{headers} {
  if (message != nullptr) sections_ = amqp10::native_sections(*message);
}

selector_value selector_subject::header(std::string_view name, std::int64_t units_per_second) {
  if (headers_ == nullptr) {
    if (auto decoded = decode_table(headers_of(properties_))) decoded_headers_ = std::move(*decoded);
    headers_ = &decoded_headers_;
  }
  const auto* found = headers_->find(name);
  if (found == nullptr) return {};
  if (const auto string = as_string(*found)) return *string;
  if (const auto truth = as_bool(*found)) return *truth;
  if (const auto whole = as_integer(*found)) return *whole;
  if (const auto* seconds = std::get_if<std::int64_t>(&found->value))
    return scaled_time(*seconds, units_per_second);
  if (const auto* real = std::get_if<double>(&found->value)) return *real;
  if (const auto* real = std::get_if<float>(&found->value)) return double{*real};
  if (const auto* fixed = std::get_if<decimal>(&found->value))
    return fixed->mantissa / std::pow(10.0, fixed->scale);
  return {};
}

selector_value selector_subject::text(property which) const {
  const auto found = text_property(properties_, which);
  return found ? selector_value{*found} : selector_value{};
}

selector_value selector_subject::timestamp() const {
  const auto offsets = property_offsets::scan(properties_);
  if (!offsets || !offsets->has(property::timestamp)) return {};
  const auto seconds =
      big_endian::load<std::uint64_t>(offsets->value(properties_, property::timestamp).data());
  return scaled_time(static_cast<std::int64_t>(seconds), 1000);
}

selector_value selector_subject::jms_property(std::string_view name) {
  namespace field = amqp10::property_field;
  const auto original = [&](std::size_t position) {
    return sections_ ? property_field(position) : selector_value{};
  };
  if (name == "JMSMessageID") return first_present(text(property::message_id), original(field::message_id));
  if (name == "JMSCorrelationID")
    return first_present(text(property::correlation_id), original(field::correlation_id));
  if (name == "JMSType") return first_present(original(field::subject), text(property::type));
  if (name == "JMSXUserID") return text(property::user_id);
  if (name == "JMSXAppID") return text(property::app_id);
  if (name == "JMSXGroupID") return original(field::group_id);
  if (name == "JMSXGroupSeq") return original(field::group_sequence);
  if (name == "JMSExpiration") return original(field::absolute_expiry_time);
  if (name == "JMSTimestamp") return property_field(field::creation_time);
  if (name == "JMSPriority") return header_field(amqp10::header_field::priority);
  if (name != "JMSDeliveryMode") return {};
  return std::string_view{delivery_mode_of(properties_) == 2 ? "PERSISTENT" : "NON_PERSISTENT"};
}

selector_value selector_subject::identifier(std::string_view name) {
  auto found = name.starts_with("JMS") ? jms_property(name) : selector_value{};
  // The broker's own headers begin with "x-", and only the AMQP 0-9-1 properties have their current values.
  if (is_missing(found) && sections_ && !name.starts_with("x-")) found = application_property(name);
  return is_missing(found) ? header(name) : found;
}

selector_value selector_subject::header_field(std::size_t position) const {
  constexpr std::uint8_t default_priority = 4;  // in JMS and in AMQP 1.0
  if (position == amqp10::header_field::durable) return delivery_mode_of(properties_) == 2;
  return std::int64_t{priority_of(properties_).value_or(default_priority)};
}

selector_value selector_subject::property_field(std::size_t position) {
  namespace field = amqp10::property_field;
  if (sections_) return selector_value_of(sections_->property(position));
  switch (position) {
    case field::message_id: return first_present(text(property::message_id), header("x-message-id"));
    case field::correlation_id:
      return first_present(text(property::correlation_id), header("x-correlation-id"));
    case field::user_id: return text(property::user_id);
    case field::reply_to: return text(property::reply_to);
    case field::content_type: return text(property::content_type);
    case field::content_encoding: return text(property::content_encoding);
    case field::creation_time: return timestamp();
    case field::group_id: return text(property::app_id);
    default: return {};
  }
}

selector_value selector_subject::annotation(std::string_view name) {
  const auto found =
      sections_ ? selector_value_of(sections_->message_annotations.find(name)) : selector_value{};
  if (!is_missing(found) || !name.starts_with("x-")) return found;
  return name == "x-basic-type" ? text(property::type) : header(name, 1000);
}

selector_value selector_subject::application_property(std::string_view name) {
  return sections_ ? selector_value_of(sections_->application_properties.find(name)) : header(name, 1000);
}

}  // namespace posthorn
