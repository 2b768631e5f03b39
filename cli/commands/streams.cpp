// The verbs of posthorn queues that are about streams: how far behind their readers are, and what stands in them.
#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace posthorn {
namespace {

struct stream_options {
  std::string vhost = "/", name, since;
  std::uint64_t offset = 0, count = 50;

  [[nodiscard]] std::string path() const {
    return "/api/streams/" + percent_encoded(vhost) + (name.empty() ? "" : '/' + percent_encoded(name));
  }
};

std::string lag_cell(const boost::json::value& from, std::string_view key) {
  return human_duration(std::chrono::milliseconds{static_cast<std::int64_t>(number_at(from, key))});
}

exit_code show_stream_readers(const command_context& c, const stream_options& o) {
  const auto stream = http_get_json(c.access, o.path());
  if (!stream) return c.fail(stream.error());
  if (c.is_json) return show_json(c, *stream);
  constexpr auto right = text_table::align::right;
  text_table table{{{"READER"}, {"CONNECTION"}, {"OFFSET", right}, {"LAG", right}, {"BEHIND", right}}};
  for (const auto& one : items_at(*stream, "readers")) {
    table.add_row({cell_of(part(one, "consumer_tag")), cell_of(part(one, "connection")),
                   cell_of(part(one, "offset")), with_thousands(number_at(one, "lag")),
                   lag_cell(one, "lag_ms")});
  }
  c.out << table.to_string(c.screen);
  return exit_code::ok;
}

exit_code show_streams(const command_context& c, const stream_options& o) {
  if (!o.name.empty()) return show_stream_readers(c, o);
  const auto all = http_get_list(c.access, o.path());
  if (!all) return c.fail(all.error());
  if (c.is_json) return show_json(c, *all);
  constexpr auto right = text_table::align::right;
  text_table table{{{"NAME"},
                    {"FIRST", right},
                    {"NEXT", right},
                    {"BYTES", right},
                    {"SEGMENTS", right},
                    {"AGE", right},
                    {"READERS", right},
                    {"LAG", right},
                    {"BEHIND", right}}};
  for (const auto& one : *all) {
    const auto number = [&one](const char* key) { return with_thousands(number_at(one, key)); };
    table.add_row({text_at(one, "name"), number("first_offset"), number("next_offset"), number("bytes"),
                   number("segments"), lag_cell(one, "age_ms"), number("reader_count"), number("lag"),
                   lag_cell(one, "lag_ms")});
  }
  c.out << table.to_string(c.screen);
  return exit_code::ok;
}

exit_code read_from_stream(const command_context& c, const stream_options& o) {
  const auto since = past_time_from(o.since);
  if (!o.since.empty() && !since) {
    c.err << "posthorn: --since must be a duration such as 10min, or a time such as '2026-01-31 12:00:00'\n";
    return exit_code::wrong_usage;
  }
  const auto from = since ? "time=" + std::to_string(std::max<std::int64_t>(0, *since))
                          : "offset=" + std::to_string(o.offset);
  const auto all =
      http_get_list(c.access, o.path() + "/messages?" + from + "&count=" + std::to_string(o.count));
  if (!all) return c.fail(all.error());
  if (c.is_json) return show_json(c, *all);
  text_table table{{{"OFFSET", text_table::align::right}, {"TIME"}, {"KEY"}, {"BODY"}}};
  for (const auto& one : *all) {
    table.add_row(
        {cell_of(part(one, "offset")), human_time(static_cast<std::int64_t>(number_at(one, "at"))),
         text_at(one, "routing_key"),
         (text_at(one, "payload_encoding") == "base64" ? "base64: " : "") + text_at(one, "payload")});
  }
  c.out << (all->empty() ? "the stream has no messages from that point on\n" : table.to_string(c.screen));
  return exit_code::ok;
}

}  // namespace

void add_streams(CLI::App& app, command_context& context) {
  auto& group = *app.get_subcommand("queues");
  const auto [streams, which] =
      add_verb(group, context, "streams", "List streams and the lag of their consumers", show_streams);
  streams->add_option("NAME", which->name, "Show each consumer of this stream")->option_text(" ");
  streams->add_option("--vhost", which->vhost, "The virtual host (/)")->option_text("NAME");
  const auto [reading, from] =
      add_verb(group, context, "read", "Read a stream from an offset or a time", read_from_stream);
  reading->add_option("NAME", from->name, "Stream name")->required()->option_text(" ");
  reading->add_option("--vhost", from->vhost, "The virtual host (/)")->option_text("NAME");
  auto* const offset =
      reading->add_option("--offset", from->offset, "Start at this offset (the first)")->option_text("N");
  reading->add_option("--since", from->since, "10min, or '2026-01-31 12:00:00'")
      ->excludes(offset)
      ->option_text("TIME");
  reading->add_option("--count", from->count, "Maximum number of messages (50)")
      ->check(CLI::Range(1, 500))
      ->option_text("N");
}

}  // namespace posthorn
