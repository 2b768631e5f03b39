"""The model of sagas, which tests/README.md describes. Its times are milliseconds."""
