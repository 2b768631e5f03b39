"""Runs the function of a step, a compensation or an activity."""
