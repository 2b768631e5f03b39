"""Forty ordinary programs, each with a scenario that asserts its result."""

import pytest

# The scenarios are not in test files, so pytest would not show the values of a failed assertion.
_MODULES = ("actors", "fan_out", "sagas", "scenario", "structure", "values", "waits")
pytest.register_assert_rewrite(*(f"{__name__}.{module}" for module in _MODULES))
