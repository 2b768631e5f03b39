// The routes below /api/call-limits (docs/call-limits.md). Each is one control call.
#pragma once

#include "management/api/durable/control_calls.hpp"

namespace posthorn::http {

inline void list_call_limits(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.list", answer);
}
inline void show_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.get", answer);
}
inline void put_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.put", answer);
}
inline void delete_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.delete", answer);
}
inline void pause_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.pause", answer);
}
inline void resume_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.resume", answer);
}

}  // namespace posthorn::http
