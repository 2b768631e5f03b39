"""The function of a step or a compensation, with its arguments and its variables."""
