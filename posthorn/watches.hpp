// The watch of a query and the reader of an output, which a `service_client` returns. See docs/services/cpp-client.md.
//
//   auto seen = client.watch<Look>(room["1"]);
//   while (const auto update = seen.next(1min)) show(update->value, update->is_stale);
//
// Both ask the node for more only when `next` is called, and continue after a reconnect.
//
// Ownership   both can be moved, and keep the client's connection open. The destructor cancels the open request.
// Threads     one at a time. `service_client::close` from another thread ends a `next`.
// Errors      after an error with `error_detail::timeout`, call `next` again. Every later call repeats any other error.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "base/time_span.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/output_events.hpp"

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace posthorn {

namespace workers {
class long_poll;
}

namespace detail {

// The part of a watch that depends on no type.
class raw_watch {
public:
  struct update {
    std::optional<std::string> flat{};
    bool is_stale = false, is_last = false;
  };

  raw_watch(result<std::shared_ptr<workers::long_poll>> poll, std::string from, capnp::StructSchema reply)
      : poll_{std::move(poll)}, from_{std::move(from)}, reply_{reply} {}
  raw_watch(raw_watch&&) = default;
  raw_watch& operator=(raw_watch&&) = default;

  [[nodiscard]] result<update> next(time_span within);

private:
  result<std::shared_ptr<workers::long_poll>> poll_;  // the error that has ended the watch
  std::string from_;
  capnp::StructSchema reply_;
  std::optional<std::string> last_;
};

// The same for a reader.
class raw_output_reader {
public:
  raw_output_reader(result<std::shared_ptr<workers::long_poll>> poll, std::string from)
      : poll_{std::move(poll)}, from_{std::move(from)} {}
  raw_output_reader(raw_output_reader&&) = default;
  raw_output_reader& operator=(raw_output_reader&&) = default;

  [[nodiscard]] result<json_output_event> next(time_span within);
  // Ends the reader with this error, and returns it.
  error fail(error why);

private:
  result<std::shared_ptr<workers::long_poll>> poll_;  // the error that has ended the reader
  std::string from_;
  std::deque<json_output_event> received_;
};

}  // namespace detail

// The newest result of a watched query.
template <class Reply>
struct watch_update {
  // It is nullopt if the query has no reply, or if the watch is stale before its first result.
  std::optional<client_reply<Reply>> value{};
  bool is_stale = false;  // The actor does not answer at present, and `value` is the last known result.
  bool is_last = false;   // The run has ended. A further `next` fails with `error_detail::closed`.
};

// Follows the results of one query. A slow caller skips results, and never gets an older one after a newer one.
template <class Reply>
class query_watch {
public:
  // Called by the client.
  explicit query_watch(detail::raw_watch raw) : raw_{std::move(raw)} {}

  // Waits for the first result, and then for one that differs from the previous one. The error has
  // `error_detail::rejected` if the query has failed.
  [[nodiscard]] result<watch_update<Reply>> next(time_span within = time_span::longest) {
    const auto given = raw_.next(within);
    if (!given) return given.error();
    watch_update<Reply> out{std::nullopt, given->is_stale, given->is_last};
    if (given->flat) out.value.emplace(answer_of<Reply>{std::as_bytes(std::span{*given->flat})}.get());
    return out;
  }

private:
  detail::raw_watch raw_;
};

// Follows one output, without a gap or a duplicate.
template <class Value>
class output_reader {
public:
  // Called by the client.
  explicit output_reader(detail::raw_output_reader raw) : raw_{std::move(raw)} {}

  // Waits for the next event. A run that completes gives an `end`, and after it the error `error_detail::closed`. If
  // the run ends in another way, the error has `error_detail::rejected`.
  [[nodiscard]] result<output_event<Value>> next(time_span within = time_span::longest) {
    const auto given = raw_.next(within);
    if (!given) return given.error();
    auto out = detail::typed_event<Value>(*given);
    if (!out) return raw_.fail(out.error());
    return out;
  }

private:
  detail::raw_output_reader raw_;
};

}  // namespace posthorn
