#include "actors/fair_sharing.hpp"

namespace posthorn {

namespace {

// Written once, before any scheduler thread exists.
const std::type_info* built_in_mailbox_class = &typeid(void);
const std::type_info* program_mailbox_class = &typeid(void);

}  // namespace

void set_mailbox_actor_classes(const std::type_info& built_in, const std::type_info& of_program) noexcept {
  built_in_mailbox_class = &built_in;
  program_mailbox_class = &of_program;
}

bool is_built_in_mailbox_actor(const caf::resumable& actor) noexcept {
  return typeid(actor) == *built_in_mailbox_class;
}

bool is_program_mailbox_actor(const caf::resumable& actor) noexcept {
  return typeid(actor) == *program_mailbox_class;
}

}  // namespace posthorn
