#include "posthorn/light_client.hpp"

#include "mailbox/routing/queue_arguments.hpp"

namespace posthorn {

result<void> light_client::declare_queue(std::string_view name, const mailbox_rules& rules) {
  return link_->declare_queue(name, arguments_of(rules));
}

}  // namespace posthorn
