"""The entries of a history, and the values in them."""
