// The names under which a message keeps a field that the other version of AMQP lacks.
#pragma once

#include <string_view>

namespace posthorn::amqp10 {

inline constexpr std::string_view copies_annotation = "x-cc", type_annotation = "x-basic-type";
inline constexpr std::string_view message_id_header = "x-message-id",
                                  correlation_id_header = "x-correlation-id";
inline constexpr std::string_view reply_topic_header = "x-reply-to-topic";
// The property `type` of a message whose body consists of encoded sections.
inline constexpr std::string_view encoded_body_type = "amqp-1.0";
// MQTT has no such property, and marks that body with a content type.
inline constexpr std::string_view encoded_body_content_type = "message/vnd.rabbitmq.amqp";

}  // namespace posthorn::amqp10
