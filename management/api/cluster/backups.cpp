// The steps of `posthorn backup --cluster`. Each is passed on to the node that the path names.
//
//   PUT    /api/cluster/backups/ID/NODE            holds its outboxes
//   POST   /api/cluster/backups/ID/NODE/snapshot
//   POST   /api/cluster/backups/ID/NODE/release
//   GET    /api/cluster/backups/ID/NODE/piece?part=3&place=…&offset=0
//   DELETE /api/cluster/backups/ID/NODE
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/backup_step.hpp"
#include "net/http/query.hpp"

#include <utility>

namespace posthorn::http {
namespace {

void pass_backup_step(backup_step::action what, const call& asked, const responder& answer) {
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr)
    return answer(
        error_response(409, "this is a standalone node: back it up with `posthorn backup DATA_DIR TARGET`"));
  const auto now = cluster->summary();
  const auto* const who = now.find(asked["node"]);
  if (who == nullptr) return answer(error_response(404, no_such_node(asked, asked["node"])));
  const auto& query = asked.request.query;
  const auto id = whole_number("backup", asked["backup"], 0, INT64_MAX);
  const auto offset = whole_number("offset", parameter_in(query, "offset").value_or("0"), 0, UINT32_MAX);
  if (!id || !offset) return answer(error_response(400, (id ? offset : id).error().text));
  backup_step step{what, *id, parameter_in(query, "part").value_or(""),
                   parameter_in(query, "place").value_or(""), *offset};
  cluster->back_up(who->number, std::move(step), [answer, what](result<std::string> told) {
    if (!told)
      return answer(
          error_response(503, told.error().text,
                         told.error().detail == error_detail::damaged_replica ? "damaged_replica" : ""));
    if (told->empty()) return answer(done());
    answer({200,
            what == backup_step::action::read ? "application/octet-stream" : "application/json",
            std::move(*told),
            {}});
  });
}

}  // namespace

void hold_for_backup(const call& asked, const responder& answer) {
  pass_backup_step(backup_step::action::hold, asked, answer);
}
void snapshot_for_backup(const call& asked, const responder& answer) {
  pass_backup_step(backup_step::action::snapshot, asked, answer);
}
void release_for_backup(const call& asked, const responder& answer) {
  pass_backup_step(backup_step::action::release, asked, answer);
}
void read_for_backup(const call& asked, const responder& answer) {
  pass_backup_step(backup_step::action::read, asked, answer);
}
void close_backup(const call& asked, const responder& answer) {
  pass_backup_step(backup_step::action::close, asked, answer);
}

}  // namespace posthorn::http
