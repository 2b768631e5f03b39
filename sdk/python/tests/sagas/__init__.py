"""The model of sagas, which docs/testing.md describes. Its times are milliseconds."""
