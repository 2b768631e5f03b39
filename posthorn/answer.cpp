#include "posthorn/answer.hpp"

#include "broker/interfaces/requests.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::detail {

std::optional<error> check_answer(std::string_view from, const result<envelope_ptr>& answer,
                                  const std::string& type) {
  if (!answer) return answer.error();
  const auto found = text_property((*answer)->properties(), property::type);
  if (found == type) return std::nullopt;
  if (found == requests::dropped_type)
    return error{
        errc::overloaded,
        "the request to '" + std::string{from} + "' failed: " + std::string{requests::dropped_reason},
        error_detail::dropped};
  if (found == error_reply_type)
    return refused(
        reason_with_context("the request to '" + std::string{from} + "' failed: ", error_in(**answer)));
  return refused("'" + std::string{from} + "' replied with a message of type '" +
                 readable_type(found.value_or("")) + "', not " + readable_type(type));
}

error unreadable_answer(std::string_view from, const unreadable_message& why) {
  return refused("'" + std::string{from} + "' sent an unreadable reply: " + why.what());
}

}  // namespace posthorn::detail
