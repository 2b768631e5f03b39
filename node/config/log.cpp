#include "node/config/log.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <spdlog/logger.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/ostream_sink.h>
#include <boost/json/value.hpp>

#include <utility>

namespace posthorn {
namespace {

spdlog::level::level_enum to_spdlog(log_level level) {
  switch (level) {
    case log_level::debug: return spdlog::level::debug;
    case log_level::info: return spdlog::level::info;
    case log_level::warning: return spdlog::level::warn;
    case log_level::error: return spdlog::level::err;
  }
  return spdlog::level::info;
}

// Names come from clients, and may hold any octets: a log line stays a line.
std::string text_value(std::string_view value) {
  const auto line = one_line(value);
  if (!line.empty() && line.find_first_of(" \"=") == std::string::npos) return line;
  std::string out = "\"";
  for (const char c : line) {
    if (c == '"' || c == '\\') out += '\\';
    out += c;
  }
  return out + '"';
}

std::string json_string(std::string_view text) {
  return json_text(boost::json::value(boost::json::string_view{text.data(), text.size()}));
}

}  // namespace

node_log::node_log(std::ostream& to, log_level level, log_format format)
    : level_{level},
      format_{format},
      logger_{std::make_unique<spdlog::logger>("posthorn",
                                               std::make_shared<spdlog::sinks::ostream_sink_mt>(to, true))} {
  if (format == log_format::json) {
    logger_->set_formatter(std::make_unique<spdlog::pattern_formatter>(
        R"({"time":"%Y-%m-%dT%H:%M:%S.%eZ","level":"%l",%v})", spdlog::pattern_time_type::utc));
  } else {
    logger_->set_pattern("%Y-%m-%dT%H:%M:%S.%e%z %-7l %v");
  }
  logger_->set_level(spdlog::level::debug);
}

node_log::~node_log() = default;

void node_log::set_level(log_level level) { level_ = level; }

void node_log::write(log_level level, std::string_view message, std::initializer_list<log_field> fields) {
  if (to_spdlog(level) >= to_spdlog(level_)) put(level, message, fields);
}

void node_log::audit(std::string_view message, std::initializer_list<log_field> fields) {
  put(log_level::info, message, format_ == log_format::json ? fields : std::initializer_list<log_field>{});
}

void node_log::put(log_level level, std::string_view message, std::initializer_list<log_field> fields) {
  std::string line;
  if (format_ == log_format::json) {
    line = "\"message\":" + json_string(message);
    for (const auto& [key, value] : fields) line += ',' + json_string(key) + ':' + json_string(value);
  } else {
    line = one_line(message);
    for (const auto& [key, value] : fields) line += ' ' + std::string{key} + '=' + text_value(value);
  }
  logger_->log(to_spdlog(level), spdlog::string_view_t{line.data(), line.size()});
}

}  // namespace posthorn
