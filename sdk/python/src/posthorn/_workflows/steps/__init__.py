"""The `w` that workflow code gets, and the futures of its steps."""
