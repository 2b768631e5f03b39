// The routes below /api/states. Each is one control call of durable/controls/states/state_feature.hpp.
#pragma once

#include "management/api/durable/control_calls.hpp"

namespace posthorn::http {

inline void list_states(const call& asked, const responder& answer) {
  answer_by_control(asked, "actors.list", answer);
}
inline void count_states(const call& asked, const responder& answer) {
  answer_by_control(asked, "actors.count", answer);
}
inline void export_states(const call& asked, const responder& answer) {
  answer_by_control(asked, "actors.export", answer);
}
inline void import_states(const call& asked, const responder& answer) {
  answer_by_control(asked, "actors.import", answer);
}
inline void migrate_states(const call& asked, const responder& answer) {
  answer_by_control(asked, "actors.migrate", answer);
}
inline void republish_states(const call& asked, const responder& answer) {
  answer_by_control(asked, "actors.republish", answer);
}

}  // namespace posthorn::http
