// Tells users of g++ 12 which workflow code it miscompiles.
//
// The compiler destroys these temporaries twice, or without having made them. They look like correct arguments to the
// library. This is a note and not a warning, so that correct programs still compile with -Werror.
#pragma once

#if defined(__GNUC__) && !defined(__clang__) && __GNUC__ < 13 && !defined(POSTHORN_NO_GCC12_NOTE)
#pragma message(                                                                                                   \
    "g++ 12 miscompiles a statement with co_await that contains a lambda which captures by value, a ?: operator, " \
    "or a braced struct, if a value in it has a destructor, like std::string. The process then crashes. "          \
    "Use clang++, or make the step first: `auto step = w.call(...); co_await step;`. "                             \
    "-DPOSTHORN_NO_GCC12_NOTE hides this note.")
#endif
