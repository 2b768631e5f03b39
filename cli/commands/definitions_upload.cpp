#include "cli/commands/definitions_upload.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/erasure.hpp"
#include "cli/terminal/work_progress.hpp"
#include "node/private_file.hpp"

#include <boost/json/array.hpp>

#include <chrono>
#include <future>
#include <random>
#include <utility>

namespace posthorn {
namespace {

namespace json = boost::json;

constexpr std::chrono::minutes upload_time_max{10};

// Asks the node how far it is, until the answer to the import is there.
result<http_answer> upload_with_progress(const command_context& context, http_order upload) {
  const auto id = std::to_string(std::random_device{}());
  upload.path += "&id=" + id;
  auto answer =
      std::async(std::launch::async, [&] { return http_order_ok(context.access, upload, upload_time_max); });
  std::optional<work_progress> progress;
  while (!context.is_json && !context.is_quiet &&
         answer.wait_for(std::chrono::milliseconds{100}) == std::future_status::timeout) {
    const auto running = http_get_list(context.access, "/api/imports");
    if (!running && running.error().code == errc::refused)
      break;  // the file may have changed this user's password
    if (!running) continue;
    for (const auto& each : *running) {
      if (text_at(each, "id") != id || number_at(each, "total") == 0) continue;
      if (!progress) progress.emplace(context.err, "objects", number_at(each, "total"), false);
      progress->show(number_at(each, "done"));
    }
  }
  return answer.get();
}

void show_outcomes(const command_context& context, json::array objects) {
  for (auto& each : objects) {
    std::string name;
    for (const auto* field :
         {"component", "name", "user", "exchange", "source", "destination", "routing_key"}) {
      if (const auto text = text_at(each, field); !text.empty()) name += (name.empty() ? "" : " ") + text;
    }
    if (each.is_object()) each.get_object()["name"] = name;
  }
  show_list(context, objects,
            {{"OUTCOME", "outcome"}, {"KIND", "kind"}, {"VHOST", "vhost"}, {"NAME", "name"}});
}

}  // namespace

exit_code send_definitions(const command_context& context, const std::string& file,
                           const std::optional<std::string>& vhost, bool lists_each) {
  auto body = whole_input(file);
  if (!body) return context.fail(body.error());
  const auto where = vhost ? '/' + percent_encoded(*vhost) : std::string{};
  const auto count = [&] {
    return loss_of_policies(context.access, {"POST", "/api/definitions-plan" + where, *body},
                            upload_time_max);
  };
  if (const auto may = confirm_loss(context, count); !may) return context.fail(may.error());
  const auto path = "/api/definitions" + where + (lists_each ? "?report=objects" : "?report=true");
  const auto done = upload_with_progress(context, {"POST", path, std::move(*body)});
  if (!done) return context.fail(done.error());
  if (context.is_json) {
    if (!done->body.empty()) context.out << done->body << '\n';
    return exit_code::ok;
  }
  const auto report = parse_json(done->body).value;
  if (const auto* const objects = part(report, "objects").if_array()) show_outcomes(context, *objects);
  const auto& left_out = part(report, "left_out");
  for (const auto* texts : {&left_out, &part(report, "warnings")}) {
    if (!texts->is_array()) continue;
    const auto* const what = texts == &left_out ? "skipped: " : "warning: ";
    for (const auto& each : texts->get_array())
      context.err << "posthorn: " << what << printable(cell_of(each)) << '\n';
  }
  if (context.is_quiet) return exit_code::ok;
  context.out << "imported " << (file == "-" ? "standard input" : printable(file));
  if (left_out.is_array() && !left_out.get_array().empty())
    context.out << " except for " << left_out.get_array().size() << " entries";
  context.out << '\n';
  return exit_code::ok;
}

}  // namespace posthorn
